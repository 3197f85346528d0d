FROM postgres:17-trixie
RUN apt-get update \
 && apt-get install -y --no-install-recommends patroni python3-etcd etcd-client curl \
 && rm -rf /var/lib/apt/lists/*
# Patroni renames and deletes its data directory, which therefore cannot be the mount point.
ENV PGDATA=/var/lib/postgresql/data/pgdata PATRONICTL_CONFIG_FILE=/etc/patroni.yml
COPY --chmod=644 patroni.yml /etc/
COPY --chmod=755 start choose-data healthy set-passwords rejoin sql /usr/local/bin/
USER postgres
STOPSIGNAL SIGTERM
ENTRYPOINT []
CMD ["start"]
