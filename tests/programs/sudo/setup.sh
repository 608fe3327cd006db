bindery schema add /usr/share/doc/sudo-ldap/schema.{OpenLDAP,olcSudo,iPlanet}
sed -i '/^sudoers:/d' /etc/nsswitch.conf
echo 'sudoers: ldap' >> /etc/nsswitch.conf
groupadd -g 20001 unix
useradd -u 10001 -g unix ada
useradd -u 10002 ben
