# PostgreSQL on three nodes, with synchronous replication and automatic failover.
# The manual's page postgres-ha.md explains it. Applications connect to db:5432.
services:
  # HAProxy, which sends each connection to the current primary.
  db:
    build: proxy
    networks: [default, cluster]
    healthcheck:
      test: [CMD, curl, -fsSo, /dev/null, "http://127.0.0.1:8404/primary"]
      interval: 5s
      start_period: 5m
    deploy:
      replicas: 2
      labels: {skep.health: report}
      update_config: {order: start-first}

  # PostgreSQL under Patroni: one primary and two standbys.
  postgres:
    build: postgres
    hostname: "postgres-{{.Task.Slot}}"
    networks: [cluster]
    secrets: [db_password, replication_password]
    volumes: ["postgres:/var/lib/postgresql/data"]
    stop_grace_period: 2m
    healthcheck:
      test: [CMD, healthy]
      interval: 3s
      start_period: 10m
    deploy: &three-replicas
      replicas: 3
      placement: {max_replicas_per_node: 1}
      # A replica that is catching up is unhealthy, and must not be restarted for that.
      labels: {skep.health: report}

  # etcd, where the replicas agree on the primary.
  etcd:
    build: etcd
    hostname: "etcd-{{.Task.Slot}}"
    networks: [cluster]
    environment: {CLUSTER: "{{.Service.Name}}"}
    volumes: ["etcd:/var/lib/etcd"]
    healthcheck:
      test: [CMD, curl, -fsSo, /dev/null, "http://127.0.0.1:2379/health"]
      interval: 3s
      start_period: 5m
    deploy: *three-replicas

networks:
  # etcd and Patroni ask for no password, so keep applications off this network.
  cluster: {internal: true}

secrets:
  db_password: {file: "${PASSWORDS:-.}/db_password.txt"}
  replication_password: {file: "${PASSWORDS:-.}/replication_password.txt"}

volumes:
  postgres:
    name: "{{.Service.Name}}-{{.Task.Slot}}"
    driver: skep
    driver_opts:
      backup: offsite
      verify: pg_amcheck --all --install-missing --heapallindexed
      verify_every: 1d
  etcd:
    name: "{{.Service.Name}}-{{.Task.Slot}}"
    driver: skep
