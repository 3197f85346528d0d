scope: postgres
etcd3:
  hosts: [etcd-1:2379, etcd-2:2379, etcd-3:2379]
restapi:
  listen: 0.0.0.0:8008
watchdog:
  mode: "off"
log:
  deduplicate_heartbeat_logs: true

# These settings apply only to a new cluster. Change them later with 'patronictl edit-config'.
bootstrap:
  dcs:
    # A commit waits for a standby, even if there is none, and only that standby can become the primary.
    synchronous_mode: true
    synchronous_mode_strict: true
    # The primary is replaced after ttl seconds of silence. Patroni accepts no less than 20.
    ttl: 20
    loop_wait: 1
    retry_timeout: 6
    # Without etcd, the primary continues as long as it reaches both standbys.
    failsafe_mode: true
    member_slots_ttl: 24h
    postgresql:
      use_pg_rewind: true
      parameters:
        max_connections: 100
  initdb: [data-checksums, {encoding: UTF8}]

postgresql:
  listen: 0.0.0.0:5432
  use_unix_socket: true
  pgpass: /tmp/pgpass
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
    rewind: {username: replicator}
  pg_hba:
    - local all all peer
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256
  callbacks:
    on_start: /usr/local/bin/set-passwords
    on_role_change: /usr/local/bin/set-passwords
  basebackup: {checkpoint: fast}
  remove_data_directory_on_rewind_failure: true
  # Add your own settings here, such as shared_buffers, and deploy again.
  parameters:
    # Notice a lost peer quickly, because commits wait until then.
    wal_sender_timeout: 10s
    wal_receiver_timeout: 10s
    wal_retrieve_retry_interval: 1s
    # A standby that is down must not fill the other disks.
    max_slot_wal_keep_size: 2GB
