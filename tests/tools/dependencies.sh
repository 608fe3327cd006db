# shellcheck shell=bash
# Installs what the system tests need. tests/run and tests/soak source this file.

say() { printf '\n== %s (after %d s)\n' "$*" "$SECONDS"; }

need() { # COMMAND PACKAGE
    command -v "$1" >/dev/null 2>&1 && return
    if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null 2>&1; then
        say "installing $2"
        if [ -z "${apt_updated:-}" ]; then apt-get update -qq && apt_updated=1; fi
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$2" >/dev/null
    else
        echo "tests need $1: install the package $2" >&2
        exit 1
    fi
}

# Installs an optional package. The tests that need it are skipped if it is unavailable.
want() { # COMMAND PACKAGE
    command -v "$1" >/dev/null 2>&1 || (need "$1" "$2") || echo "SKIPPED: tests that need $1, since the package $2 cannot be installed"
}

command -v cargo >/dev/null 2>&1 || { echo "tests need a Rust toolchain: https://rustup.rs" >&2; exit 1; }
need cc gcc
need make make
need ldapsearch ldap-utils
need strace strace
# The SASL mechanisms of ldap-utils.
compgen -G "/usr/lib/*/sasl2/libscram.so*" >/dev/null || want libscram.so libsasl2-modules
need python3 python3
need gzip gzip
need bzip2 bzip2
need xz xz-utils
need openssl openssl
# The partition tests need network namespaces, and are skipped without root.
if [ "$(id -u)" = 0 ]; then
    need ip iproute2
    need iptables iptables
fi
PATH=$PATH:/usr/sbin
if ! command -v slapd >/dev/null 2>&1 && [ "$(id -u)" = 0 ] && command -v debconf-set-selections >/dev/null 2>&1; then
    # Without a configuration, the package starts no service. The tests start their own slapd.
    echo 'slapd slapd/no_configuration boolean true' | debconf-set-selections
fi
want slapd slapd
want promtool prometheus
want faketime faketime
want valgrind valgrind
