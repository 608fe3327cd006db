# The node under test. The network is private, so the ports are fixed.
COMMON=/tmp/programs/common
NODE=/tmp/node
HOST=localhost
LDAP_PORT=3389
URL=ldap://$HOST:$LDAP_PORT
CA=/etc/bindery/ca.crt
ADMIN=(-x -H "$URL" -D "cn=admin,dc=example,dc=com" -w secret)
export BINDERY_DATA=$NODE/data

# eventually COMMAND...: repeats it for a minute, and ends the check if it never succeeds.
eventually() {
    local end=$((SECONDS + 60))
    until "$@" > /dev/null 2>&1; do
        [ $SECONDS -lt $end ] || { echo "FAIL  timeout: $*"; FAILED=1; exit 1; }
        sleep 0.2
    done
}

# stop PID
stop() { kill "$1"; eventually test ! -e "/proc/$1"; }

start_node() {
    (bindery serve --config $NODE/bindery.toml >> $NODE/log 2>&1 & echo $! > $NODE/pid)
    eventually curl -fs 'http://127.0.0.1:3391/ready?write'
}

restart_node() { stop "$(cat $NODE/pid)"; start_node; }
