# The program compares hashes itself, and cannot read the default scheme.
bindery config set password.scheme '{SSHA}'
zcat -f /usr/share/doc/freeradius/schemas/ldap/openldap/freeradius{,-clients}.schema* | bindery schema add -
