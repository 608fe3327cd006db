zcat -f /usr/share/doc/isc-dhcp-server-ldap/dhcp.schema* | bindery schema add -
