protocol: mqtt
guarantee: leader-buffered # it saves its sessions at a clean shutdown, and every 30 minutes
queue: {single-consumer: true, order: fifo}
nodes: 1
version: 2.0.20
fetch: conda-forge
image: assay-mosquitto:{{.version}}
ports: {client: 1883}
options: {per_listener_settings: false, max_queued_messages: 0} # 0 is no limit; the default is 1000
command: mosquitto -c {{.config}}/mosquitto.conf
files:
  mosquitto.conf: |
    per_listener_settings {{.options.per_listener_settings}}
    listener {{.ports.client}} {{.host}}
    allow_anonymous true
    user root
    persistence true
    persistence_location {{.data}}
    max_queued_messages {{.options.max_queued_messages}}
    set_tcp_nodelay true
