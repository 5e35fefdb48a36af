# Valkey with one primary and its replicas. See docs/target-file.md.
protocol: redis
guarantee: leader-flushed
version: 9.1.0
fetch: conda-forge
image: valkey/valkey:{{.version}}
command: valkey-server {{.config}}/valkey.conf
options:
  appendfsync: always # with "no", a power loss breaks the guarantee
files:
  valkey.conf: |
    bind {{.host}}
    port {{.ports.client}}
    protected-mode no
    dir {{.data}}
    appendonly yes
    appendfsync {{.options.appendfsync}}
    repl-diskless-sync-delay 0
    {{if .follower}}replicaof {{.leader.host}} {{.leader.ports.client}}{{end}}
