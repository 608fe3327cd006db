bindery schema add /etc/ldap/schema/autofs.schema
