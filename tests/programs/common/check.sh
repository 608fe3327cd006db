# Sourced by each check. The program listens on PORT and keeps its files in DIR. The processes in
# PIDS are stopped at the end.
. /tmp/programs/common/node.sh
PORT=4000
DIR=$(mktemp -d)
PIDS=
FAILED=0

finish() {
    local status=$?
    for pid in $PIDS; do kill "$pid" && wait "$pid"; done 2> /dev/null
    [ $FAILED = 0 ] || tail -qn 5 "$DIR"/{out,*log*} 2> /dev/null | cut -c 1-300
    exit $((FAILED || status))
}
trap finish EXIT

fail() { echo "FAIL  $*"; FAILED=1; }

# expect WHAT EXPECTED ACTUAL
expect() { if [ "$2" = "$3" ]; then echo "ok    $1"; else fail "$1: expected '$2', got '$3'"; fi; }

# contains WHAT EXPECTED ACTUAL
contains() { if [[ $3 = *"$2"* ]]; then echo "ok    $1"; else fail "$1: no '$2' in '$(tail -c 400 <<< "$3")'"; fi; }

# succeeds COMMAND...: with lastpipe, a failure also counts at the end of a pipeline.
shopt -s lastpipe
succeeds() { if "$@" > "$DIR/out" 2>&1; then echo "ok    $*"; else fail "$*: $(tail -c 400 "$DIR/out")"; fi; }

listening() { eventually bash -c ": <> /dev/tcp/127.0.0.1/$PORT"; }

# template FILE: prints a file of the check's folder with its placeholders filled in.
template() {
    sed "s|@URL@|$URL|g; s|@HOST@|$HOST|g; s|@LDAP_PORT@|$LDAP_PORT|g; s|@PORT@|$PORT|g; s|@DIR@|$DIR|g; s|@CA@|$CA|g" "$HERE/$1"
}
