# shellcheck shell=bash
# Scripts source this before they start a node. The caller's variables would override the node's
# configuration file, and may name real data or a real cluster.
for variable in "${!BINDERY_@}"; do export -n "${variable?}"; done
