# Runs three nodes on one machine. Losing that machine means losing the directory, so use
# bindery-node/compose.yaml in production. To start: "./setup && docker compose up -d".
#
# The first start creates certificates and an administrator's password, forms the cluster, and
# loads the files in ./schema and ./ldif. It writes ca.crt (for LDAP clients) and admin-password to
# this folder. See README.md for the next steps.
#
# Set these in the file .env in this folder. Variables of the shell work too, but the next "up" or
# upgrade without them returns to the defaults, which are in brackets.
#   BINDERY_SUFFIX     naming context [dc=example,dc=com]; the administrator is cn=admin below it
#   BINDERY_MEMORY     memory limit of each node [512MiB]
#   BINDERY_HOSTS      comma-separated names and addresses that LDAP clients use [as before;
#                      "localhost" removes all others]
#   BINDERY_PUBLISH    host address on which the LDAP ports are published [0.0.0.0]
#   BINDERY_RAFT__TRUST_DISK   see ../docs/recovery.md [untouched]
#   BINDERY_IMAGE      image to run, built from source if it is missing [bindery:latest]
#   BINDERY_BUILD      "optimised" takes over twice as long to build, and runs faster [plain]
#
# Optional services, enabled by a line such as COMPOSE_PROFILES=backup,lb in .env:
#   five          two more nodes, to be added with "member add"
#   lb            HAProxy on ports 389 and 636
#   backup        daily backups in the volume "backups"; keeps the last seven
#   monitoring    Prometheus on port 9090 and Grafana on port 3000, both on loopback only

x-confined: &confined
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    driver: json-file
    options: {max-size: 20m, max-file: "5"}

x-node: &node
  <<: *confined
  tmpfs: ["/tmp:uid=65532"]
  image: ${BINDERY_IMAGE:-bindery:latest}
  build: &build
    context: ..
    dockerfile: deploy/Dockerfile
    args:
      BINDERY_BUILD: ${BINDERY_BUILD:-plain}
  restart: unless-stopped
  # A node needs time to transfer leadership and write a checkpoint before it exits.
  stop_grace_period: 30s
  depends_on:
    certs:
      condition: service_completed_successfully

x-environment: &environment
  BINDERY_MEMORY: ${BINDERY_MEMORY:-512MiB}
  # The last two are for the load balancer, and are not published.
  BINDERY_LDAP__LISTEN: >-
    ldap://0.0.0.0:1389,ldaps://0.0.0.0:1636,ldap://0.0.0.0:2389?proxy_from=0.0.0.0/0,ldaps://0.0.0.0:2636?proxy_from=0.0.0.0/0
  BINDERY_LDAP__TLS__CERT: /certs/tls.crt
  BINDERY_LDAP__TLS__KEY: /certs/tls.key
  BINDERY_GRPC__LISTEN: 0.0.0.0:17389
  BINDERY_HTTP__LISTEN: 0.0.0.0:18389
  BINDERY_CLUSTER__PEERS: node1=node1:17389,node2=node2:17389,node3=node3:17389
  BINDERY_CLUSTER__EXPECT: 3
  BINDERY_RAFT__TRUST_DISK: ${BINDERY_RAFT__TRUST_DISK:-untouched}
  BINDERY_CLUSTER__TLS__CA: /certs/ca.crt
  BINDERY_CLUSTER__TLS__CERT: /certs/tls.crt
  BINDERY_CLUSTER__TLS__KEY: /certs/tls.key
  BINDERY_BOOTSTRAP__SUFFIX: ${BINDERY_SUFFIX:-dc=example,dc=com}
  BINDERY_BOOTSTRAP__ADMIN_PASSWORD_FILE: /certs/admin-password
  BINDERY_BOOTSTRAP__SCHEMA_DIR: /schema
  BINDERY_BOOTSTRAP__LDIF_DIR: /ldif

services:
  # Runs once per "up" to create missing certificates and renew those that expire within 30 days.
  # Only this service has the CA's key. Each node can read only its own certificate and key.
  certs:
    <<: *confined
    # It writes files for the nodes' user and for the owner of this folder.
    cap_add: [CHOWN, DAC_OVERRIDE]
    tmpfs: [/certs]
    image: ${BINDERY_IMAGE:-bindery:latest}
    build: *build
    user: "0:0"
    network_mode: none
    healthcheck:
      disable: true
    command:
      - certs
      - init
      - /certs
      - node1=${BINDERY_HOSTS:-}
      - node2=${BINDERY_HOSTS:-}
      - node3=${BINDERY_HOSTS:-}
      - node4=${BINDERY_HOSTS:-}
      - node5=${BINDERY_HOSTS:-}
      - --replace-hosts
      - --no-admin
      - --reader=backup
      - --ca=/ca
      - --owner=65532
      - --ca-copy=/deploy/ca.crt
      - --admin-password=/deploy/admin-password
    volumes:
      - ca:/ca
      - certs1:/certs/node1
      - certs2:/certs/node2
      - certs3:/certs/node3
      - certs4:/certs/node4
      - certs5:/certs/node5
      - certs-backup:/certs/backup
      - .:/deploy:z
      - unused:/var/lib/bindery:ro

  node1:
    <<: *node
    environment:
      <<: *environment
      BINDERY_ID: node1
    ports:
      - "${BINDERY_PUBLISH:-0.0.0.0}:1389:1389"
      - "${BINDERY_PUBLISH:-0.0.0.0}:1636:1636"
    volumes:
      - data1:/var/lib/bindery
      - certs1:/certs:ro
      - ./schema:/schema:ro,z
      - ./ldif:/ldif:ro,z

  node2:
    <<: *node
    environment:
      <<: *environment
      BINDERY_ID: node2
    ports:
      - "${BINDERY_PUBLISH:-0.0.0.0}:1390:1389"
      - "${BINDERY_PUBLISH:-0.0.0.0}:1637:1636"
    volumes:
      - data2:/var/lib/bindery
      - certs2:/certs:ro
      - ./schema:/schema:ro,z
      - ./ldif:/ldif:ro,z

  node3:
    <<: *node
    environment:
      <<: *environment
      BINDERY_ID: node3
    ports:
      - "${BINDERY_PUBLISH:-0.0.0.0}:1391:1389"
      - "${BINDERY_PUBLISH:-0.0.0.0}:1638:1636"
    volumes:
      - data3:/var/lib/bindery
      - certs3:/certs:ro
      - ./schema:/schema:ro,z
      - ./ldif:/ldif:ro,z

  node4:
    <<: *node
    profiles: [five]
    environment:
      <<: *environment
      BINDERY_ID: node4
      BINDERY_GRPC__ADVERTISE: node4:17389
    ports:
      - "${BINDERY_PUBLISH:-0.0.0.0}:1392:1389"
      - "${BINDERY_PUBLISH:-0.0.0.0}:1639:1636"
    volumes:
      - data4:/var/lib/bindery
      - certs4:/certs:ro
      - ./schema:/schema:ro,z
      - ./ldif:/ldif:ro,z

  node5:
    <<: *node
    profiles: [five]
    environment:
      <<: *environment
      BINDERY_ID: node5
      BINDERY_GRPC__ADVERTISE: node5:17389
    ports:
      - "${BINDERY_PUBLISH:-0.0.0.0}:1393:1389"
      - "${BINDERY_PUBLISH:-0.0.0.0}:1640:1636"
    volumes:
      - data5:/var/lib/bindery
      - certs5:/certs:ro
      - ./schema:/schema:ro,z
      - ./ldif:/ldif:ro,z

  lb:
    <<: *confined
    image: ${BINDERY_LB_IMAGE:-haproxy:3.2-alpine}
    profiles: [lb]
    restart: unless-stopped
    ports:
      - "${BINDERY_PUBLISH:-0.0.0.0}:389:1389"
      - "${BINDERY_PUBLISH:-0.0.0.0}:636:1636"
    volumes:
      - ./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro,z

  backup:
    <<: *node
    profiles: [backup]
    healthcheck:
      disable: true
    command: [backup, /backups, --every=24, --keep=7]
    environment:
      BINDERY_ENDPOINTS: node1:17389,node2:17389,node3:17389
      BINDERY_CA: /certs/ca.crt
      BINDERY_CERT: /certs/tls.crt
      BINDERY_KEY: /certs/tls.key
    volumes:
      - certs-backup:/certs:ro
      - backups:/backups
      - unused:/var/lib/bindery:ro

  prometheus:
    <<: *confined
    image: prom/prometheus:v3.5.0
    profiles: [monitoring]
    restart: unless-stopped
    ports:
      - "127.0.0.1:9090:9090"
    volumes:
      - ./monitoring:/etc/prometheus:ro,z
      - prometheus:/prometheus

  grafana:
    <<: *confined
    tmpfs: ["/tmp:mode=1777", "/var/lib/grafana:uid=472"]
    image: grafana/grafana:12.1.0
    profiles: [monitoring]
    restart: unless-stopped
    environment:
      # Anyone on this machine can view the dashboard. There is no account that could change it.
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_AUTH_ANONYMOUS_ENABLED: "true"
    ports:
      - "127.0.0.1:3000:3000"
    volumes:
      - ./monitoring/grafana/datasource.yaml:/etc/grafana/provisioning/datasources/bindery.yaml:ro,z
      - ./monitoring/grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/bindery.yaml:ro,z
      - ./monitoring/dashboard.json:/dashboards/bindery.json:ro,z

volumes:
  # Stays empty. Without it, Docker creates an anonymous data volume for each container that runs
  # no node.
  unused:
  ca:
  certs1:
  certs2:
  certs3:
  certs4:
  certs5:
  certs-backup:
  backups:
  prometheus:
  data1:
  data2:
  data3:
  data4:
  data5:
