protocol: defaults
guarantee: majority-flushed
nodes: 3
election-timeout: 1s
image: '{{env "DEFAULTS_IMAGE"}}'
ports: {client: 7000, raft: 7001}
options: {variant: plain}
command: >-
  defaults-server -{{.options.variant}} -data {{.data}} -listen {{.host}}:{{.ports.client}} -index {{.index}}
  -peers {{range .nodes}}{{if .index}},{{end}}{{.host}}:{{.ports.raft}}{{end}}
