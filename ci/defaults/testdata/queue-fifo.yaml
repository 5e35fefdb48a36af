protocol: defaults-queue
guarantee: leader-flushed
nodes: 1
queue: {order: fifo}
image: '{{env "DEFAULTS_IMAGE"}}'
ports: {client: 7000, raft: 7001}
options: {variant: plain}
command: defaults-server -queue -{{.options.variant}} -data {{.data}} -listen {{.host}}:{{.ports.client}} -peers {{.host}}:{{.ports.raft}}
