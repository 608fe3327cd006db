# Runs one node of a cluster that has one node per machine. See ../README.md for the steps.
# Compose names the project and its volume after this folder, so do not rename it.
#
# ./certs holds this node's folder from "bindery certs init". Set these in a .env file here:
#   BINDERY_ID         this node's name, as in its certificate
#   BINDERY_PEERS      all nodes, as NAME=HOST:17389,...; the same on every machine
#
# Optional, with defaults in brackets:
#   BINDERY_SUFFIX     naming context [dc=example,dc=com]; the administrator is cn=admin below it
#   BINDERY_MEMORY     memory limit [512MiB]
#   BINDERY_ADDRESS    address of this machine to listen on [0.0.0.0]
#   BINDERY_RAFT__TRUST_DISK   see ../../docs/recovery.md [untouched]
#   BINDERY_IMAGE      image to run, built from source if it is missing [bindery:latest]
#   BINDERY_BUILD      "plain" builds in under half the time, and runs more slowly [optimised]

services:
  node:
    image: ${BINDERY_IMAGE:-bindery:latest}
    build:
      context: ../..
      dockerfile: deploy/Dockerfile
      args:
        BINDERY_BUILD: ${BINDERY_BUILD:-optimised}
    restart: unless-stopped
    # A node needs time to transfer leadership and write a checkpoint before it exits.
    stop_grace_period: 30s
    # Unlike published ports, this shows the clients' addresses and obeys the host's firewall.
    network_mode: host
    read_only: true
    tmpfs: ["/tmp:uid=65532"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    logging:
      driver: json-file
      options: {max-size: 20m, max-file: "5"}
    environment:
      BINDERY_ID: ${BINDERY_ID:?set it in .env to the name of this node}
      BINDERY_CLUSTER__PEERS: ${BINDERY_PEERS:?set it in .env to the list of all nodes}
      BINDERY_MEMORY: ${BINDERY_MEMORY:-512MiB}
      BINDERY_LDAP__LISTEN: ldap://${BINDERY_ADDRESS:-0.0.0.0}:1389,ldaps://${BINDERY_ADDRESS:-0.0.0.0}:1636
      BINDERY_LDAP__TLS__CERT: /certs/tls.crt
      BINDERY_LDAP__TLS__KEY: /certs/tls.key
      BINDERY_GRPC__LISTEN: ${BINDERY_ADDRESS:-0.0.0.0}:17389
      BINDERY_HTTP__LISTEN: ${BINDERY_ADDRESS:-0.0.0.0}:18389
      BINDERY_RAFT__TRUST_DISK: ${BINDERY_RAFT__TRUST_DISK:-untouched}
      BINDERY_CLUSTER__TLS__CA: /certs/ca.crt
      BINDERY_CLUSTER__TLS__CERT: /certs/tls.crt
      BINDERY_CLUSTER__TLS__KEY: /certs/tls.key
      BINDERY_BOOTSTRAP__SUFFIX: ${BINDERY_SUFFIX:-dc=example,dc=com}
      BINDERY_BOOTSTRAP__ADMIN_PASSWORD_FILE: /certs/admin-password
    volumes:
      - data:/var/lib/bindery
      - ./certs:/certs:ro,z

volumes:
  data:
