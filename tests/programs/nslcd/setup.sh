# common/linux.sh loads the entries.
ENTRIES=
