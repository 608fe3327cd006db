# Creates an instance with the sample entries, and migrates it.
ENTRIES=
sed -i 's/^with_systemd.*/with_systemd = 0/' /usr/share/dirsrv/inf/defaults.inf
cat > instance.inf <<X
[general]
full_machine_name = localhost
selinux = False
systemd = False
[slapd]
instance_name = main
port = 4000
self_sign_cert = False
root_password = manager-secret
[backend-userroot]
suffix = dc=example,dc=com
sample_entries = yes
X
dscreate from-file instance.inf > /dev/null
sed -n '/^## From 389/,/^For the switch/s/^    //p' "$HERE/migration.md" > trial
bash -eo pipefail trial
