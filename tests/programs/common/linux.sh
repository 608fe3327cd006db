# Sourced by the checks that log in through PAM. They change passwords and lock accounts, so each
# round resets the entries.
# Under the policy, people would have to change a password that is loaded in clear text.
succeeds bindery config unset password.policy
ssh-keygen -q -t ed25519 -N '' -f "$DIR/key"
sed -e "s|@KEY@|$(cat "$DIR/key.pub")|; s|@NOW@|$(date -u +%Y%m%d%H%M%SZ)|" \
    -e "s|@SOON@|$(date -u -d '-87 days' +%Y%m%d%H%M%SZ)|" "$COMMON/linux.ldif" | succeeds bindery load --existing replace -
succeeds bindery config set password.policy cn=default,ou=policies,dc=example,dc=com
printf '@include common-%s\n' auth account password session > /etc/pam.d/check

# prints WHAT PATTERN COMMAND...: the output must match, or must not if the pattern starts with "!".
prints() {
    local output expected=0
    output=$("${@:3}" 2>&1)
    [ "${2:0:1}" != '!' ] || expected=1
    grep -qE -- "${2#!}" <<< "$output"
    if [ $? = $expected ]; then echo "ok    $1"; else fail "$1: ${output//$'\n'/ }"; fi
}

# login USER PASSWORD
login() { pamtester check "$1" authenticate acct_mgmt <<< "$2"; }

# change USER OLD NEW
change() {
    printf '%s\n' "$2" "$3" "$3" | setpriv --reuid "$(id -u "$1")" --regid 20001 --clear-groups pamtester check "$1" chauthtok
}

# rules USER: prints one line, so that a pattern can ask for several sudo rules.
rules() { sudo -l -U "$1" | tr '\n' ' '; }
