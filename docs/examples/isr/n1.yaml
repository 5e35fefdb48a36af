# One node of a local three-node isr cluster: assay node --config docs/examples/isr/n1.yaml
cluster: example
id: 1
mode: isr
data: data/n1
listen: :9092
peer: :9192
metrics: :9292
nodes: # every node is also a controller, unless "controller: true" marks dedicated ones
  - {id: 1, group: 0, rack: a, kafka: "127.0.0.1:9092", peer: "127.0.0.1:9192"}
  - {id: 2, group: 0, rack: b, kafka: "127.0.0.1:9093", peer: "127.0.0.1:9193"}
  - {id: 3, group: 0, rack: c, kafka: "127.0.0.1:9094", peer: "127.0.0.1:9194"}
options:
  min.insync.replicas: "2"
  replica.selector.class: RackAwareReplicaSelector
