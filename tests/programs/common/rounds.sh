# Inside the overlay: creates a node, and runs the check $1 before and after a restart.
set -euo pipefail
. /tmp/programs/common/node.sh
export HERE=/tmp/programs/$1
ip link set lo up
# With no address but 127.0.0.1, getaddrinfo concludes that there is no IPv4.
ip address add 127.0.0.2/8 dev lo
echo '127.0.0.1 localhost' > /etc/hosts
echo 'nameserver 127.0.0.1' > /etc/resolv.conf
mkdir -p $NODE /etc/ldap
cd $NODE
bindery certs init certs node1=127.0.0.1,localhost > /dev/null
install -D -m 644 certs/ca.crt $CA
echo "TLS_CACERT $CA" > /etc/ldap/ldap.conf
cat > bindery.toml <<X
id = "node1"
memory = "256MiB"
ldap.listen = ["ldap://127.0.0.1:$LDAP_PORT"]
ldap.tls = { cert = "$NODE/certs/node1/tls.crt", key = "$NODE/certs/node1/tls.key" }
grpc.listen = "127.0.0.1:3390"
http.listen = "127.0.0.1:3391"
bootstrap = { suffix = "dc=example,dc=com", admin_dn = "cn=admin,dc=example,dc=com", admin_password = "secret" }
X
trap '[ $? = 0 ] || tail -n 3 $NODE/log' EXIT
start_node

ENTRIES=$COMMON/data.ldif
[ ! -e "$HERE/setup.sh" ] || . "$HERE/setup.sh"
[ -z "$ENTRIES" ] || bindery load "$ENTRIES"
[ ! -e "$HERE/data.ldif" ] || ldapadd "${ADMIN[@]}" -f "$HERE/data.ldif" > /dev/null

bash "$HERE/check"
restart_node
echo "== after the restart"
bash "$HERE/check"
