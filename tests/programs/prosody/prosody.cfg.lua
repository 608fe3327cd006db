daemonize = false
run_as_root = true
prosody_user = "prosody"
prosody_group = "prosody"
pidfile = "@DIR@/pid"
data_path = "@DIR@/data"
log = { debug = "@DIR@/log" }
modules_enabled = { "roster", "saslauth", "disco" }
modules_disabled = { "s2s" }
interfaces = { "127.0.0.1" }
c2s_ports = { @PORT@ }
http_ports = {}
https_ports = {}
c2s_require_encryption = false
allow_unencrypted_plain_auth = true
VirtualHost "example.com"
	authentication = "ldap"
	ldap_server = "@HOST@:@LDAP_PORT@"
	ldap_rootdn = "cn=reader,ou=services,dc=example,dc=com"
	ldap_password = "readerpw"
	ldap_base = "ou=people,dc=example,dc=com"
	ldap_filter = "(&(objectClass=inetOrgPerson)(uid=$user)(mail=*@$host))"
	ldap_tls = true
