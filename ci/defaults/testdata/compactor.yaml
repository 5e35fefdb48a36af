protocol: redis
guarantee: leader-flushed
nodes: 1
options: {bug: none}
command: compactor -listen {{.host}}:{{.ports.client}} -data {{.data}} -bug {{.options.bug}}
