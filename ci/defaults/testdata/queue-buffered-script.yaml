protocol: defaults-queue
guarantee: leader-buffered
nodes: 1
ports: {client: 7000, raft: 7001}
options: {variant: plain}
command: # a launch script that does not exec its server
  - sh
  - -c
  - defaults-server -queue -{{.options.variant}} -data {{.data}} -listen {{.host}}:{{.ports.client}} -peers {{.host}}:{{.ports.raft}}; echo exited
