# One node of a local three-node dledger cluster: assay node --config docs/examples/dledger/n1.yaml
cluster: example
id: 1
mode: dledger
data: data/n1
listen: :9092
peer: :9192
metrics: :9292
nodes:
  - {id: 1, group: 0, kafka: "127.0.0.1:9092", peer: "127.0.0.1:9192"}
  - {id: 2, group: 0, kafka: "127.0.0.1:9093", peer: "127.0.0.1:9193"}
  - {id: 3, group: 0, kafka: "127.0.0.1:9094", peer: "127.0.0.1:9194"}
options:
  flush: sync
  read: quorum
