# The followers cannot fetch and leave the ISR. Then the leader loses its disk. With
# min.insync.replicas=1, Kafka's default, all writes acknowledged since the ISR shrank are lost.
# With min.insync.replicas=2 the leader rejects those writes.
#
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --plan nemesis/plans/last-in-sync.yaml (exit 4)
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set min.insync.replicas=2 --plan nemesis/plans/last-in-sync.yaml
# assay run --mode master-slave --time 20s --seed 1 --set preset=vendor --set failover=controller --set all-ack=true --plan nemesis/plans/last-in-sync.yaml (exit 4)
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/appended, nodes: [n2, n3], to: n1, after: 1, at: 500ms, for: 8s}
  - {fault: wipe, nodes: n1, after: 2, at: 0s, when: alone n1 1s, for: 2s}
