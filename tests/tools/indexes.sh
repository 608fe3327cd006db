# Sourced by the benchmarks that start a node themselves.

# Waits for a node that is starting, and adds the indexes. The last attempt shows its error.
add_indexes() { # BINDERY DATA FILE
    for _ in $(seq 100); do
        "$1" index add --data "$2" --file "$3" > /dev/null 2>&1 && return
        sleep 0.1
    done
    "$1" index add --data "$2" --file "$3" > /dev/null || exit
}
