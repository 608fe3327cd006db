zcat -f /usr/share/doc/krb5-kdc-ldap/kerberos.schema* | bindery schema add -
