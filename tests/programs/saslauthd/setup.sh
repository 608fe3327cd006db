# The program compares hashes itself, and cannot read the default scheme.
bindery config set password.scheme '{SSHA}'
