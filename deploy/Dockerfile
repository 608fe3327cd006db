# The image holds one static binary, has no shell, and runs as an unprivileged user.
#
#   docker build -f deploy/Dockerfile -t bindery .        compiles in Docker
#   deploy/image                                          compiles with the local Rust toolchain
#
# Without BuildKit, Docker builds every stage, so each must work with the source tree alone.

# A scratch image has no mkdir, so the next stage copies this empty directory with --chown.
FROM scratch AS empty
WORKDIR /empty

FROM scratch AS runtime
COPY --from=empty --chown=65532:65532 /empty /var/lib/bindery
COPY --from=empty --chown=65532:65532 /empty /backups
# "dump --from" unpacks a backup here.
COPY --from=empty --chown=65532:65532 /empty /tmp
USER 65532:65532
# LDAP, LDAPS, gRPC (nodes and administration), HTTP (metrics and health)
EXPOSE 1389 1636 17389 18389
VOLUME /var/lib/bindery
# On Docker's SIGTERM, the node transfers leadership and shuts down cleanly.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 CMD ["/bindery", "status", "--local"]
ENTRYPOINT ["/bindery"]
CMD ["serve"]

# deploy/image replaces everything from the next line on.
FROM rust:1.100-slim AS source
RUN apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev make python3
# Without this component, deploy/binary falls back to the plain build.
RUN rustup component add llvm-tools || true
WORKDIR /source
COPY . .
ARG BINDERY_BUILD=optimised
RUN deploy/binary /bindery && deploy/notice > /NOTICE

FROM runtime
COPY --from=source /bindery /NOTICE /source/LICENSE /
