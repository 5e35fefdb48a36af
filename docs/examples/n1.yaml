# One node of a local three-node master-slave cluster: assay node --config docs/examples/n1.yaml
cluster: example
id: 1
mode: master-slave
data: data/n1
listen: :9092
peer: :9192
metrics: :9292
nodes:
  - {id: 1, group: 0, kafka: "127.0.0.1:9092", peer: "127.0.0.1:9192"}
  - {id: 2, group: 0, kafka: "127.0.0.1:9093", peer: "127.0.0.1:9193"}
  - {id: 3, group: 0, kafka: "127.0.0.1:9094", peer: "127.0.0.1:9194"}
options:
  replication: sync
  copies: "2"
  flush: sync
