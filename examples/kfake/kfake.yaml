# franz-go's Kafka-compatible broker. Build it in this directory first:
#   CGO_ENABLED=0 go build
#   docker build -t assay-example-kfake .   # only for --env docker
protocol: kafka
guarantee: leader-flushed
nodes: 1
image: assay-example-kfake
command: ./kfake -listen {{.host}}:{{.ports.client}} -data {{.data}} -sync={{.options.sync}}
options:
  sync: true # with false, a power loss breaks the guarantee
  first.broker.id: 0
  enable.idempotence: false # kfake forgets sequence numbers in a crash
