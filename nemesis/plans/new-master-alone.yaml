# RocketMQ's controller makes a new master the only member of its SyncStateSet until the slaves
# catch up. Writes acknowledged in that period are lost if the master loses its disk. With
# min-in-sync=2 the master rejects them. Kafka's controller keeps the other replicas in the ISR, so
# the same faults lose nothing.
# Matrix rows: VCT-03, VCT-04
#
# assay run --mode master-slave --time 15s --seed 1 --set preset=vendor --set failover=controller --set all-ack=true --plan nemesis/plans/new-master-alone.yaml (exit 4)
# assay run --mode master-slave --time 15s --seed 1 --set preset=vendor --set failover=controller --set all-ack=true --set min-in-sync=2 --plan nemesis/plans/new-master-alone.yaml
# assay run --mode isr --time 15s --seed 1 --set preset=vendor --plan nemesis/plans/new-master-alone.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/appended, nodes: [n1, n3], to: n2, after: 1, at: 2s, for: 2s}
  - {fault: transfer, nodes: n2, after: 2, at: 100ms, for: 500ms}
  - {fault: wipe, nodes: n2, after: 3, at: 800ms, for: 2s}
