# RocketMQ's controller makes a new master the only member of its SyncStateSet, until others have caught up. What it
# acknowledges until then is on one disk, and lost with that. With min-in-sync=2 it refuses writes for that long.
# Kafka's controller keeps those in sync that were, so that the same loses nothing.
# Matrix rows: VCT-03, VCT-04
#
# assay run --mode master-slave --time 15s --seed 1 --set failover=controller --set all-ack=true --plan nemesis/plans/new-master-alone.yaml (exit 4)
# assay run --mode master-slave --time 15s --seed 1 --set failover=controller --set all-ack=true --set min-in-sync=2 --plan nemesis/plans/new-master-alone.yaml
# assay run --mode isr --time 15s --seed 1 --plan nemesis/plans/new-master-alone.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/appended, nodes: [n1, n3], to: n2, after: 1, at: 2s, for: 2s}
  - {fault: transfer, nodes: n2, after: 2, at: 100ms, for: 500ms}
  - {fault: wipe, nodes: n2, after: 3, at: 800ms, for: 2s}
