protocol: postgres
guarantee: 2-flushed # the primary, and any one standby
reads: uncommitted-after-restart # a restart ends the wait of a commit for its standby
image: assay-postgres:dev
user: postgres
stop-signal: SIGINT # SIGTERM waits for all clients
ports: {client: 5432}
options: {synchronous_commit: "on", standbys: ANY 1 (*)}
format:
  bootstrap: initdb -D {{.data}} -U postgres --no-locale --no-sync --wal-segsize 1
  join: pg_basebackup -D {{.data}} -h {{.join.host}} -R -c fast --no-sync -X fetch
rejoin: pg_rewind -D {{.data}} -R --config-file {{.config}}/postgresql.conf --source-server host={{.leader.host}}
command: postgres -D {{.data}} --config-file={{.config}}/postgresql.conf
env: {PGUSER: postgres, PGCONNECT_TIMEOUT: 2}
files:
  hba.conf: host all,replication all all trust
  postgresql.conf: |
    listen_addresses = '{{.host}}'
    unix_socket_directories = ''
    hba_file = '{{.config}}/hba.conf'
    synchronous_commit = {{.options.synchronous_commit}}
    synchronous_standby_names = '{{.options.standbys}}'
    client_connection_check_interval = 1s # the client cancels no query
    wal_log_hints = on # for pg_rewind
    wal_keep_size = 256MB
    wal_sender_timeout = 3s # notice a partition soon
    wal_receiver_timeout = 3s
    wal_retrieve_retry_interval = 500ms
