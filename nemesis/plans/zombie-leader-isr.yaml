# Leader n1 is isolated from the other brokers and the controllers, but clients can still reach it.
# A new leader is elected. n1 must keep waiting for its last known ISR, so it acknowledges nothing.
# A leader that shrinks the ISR without the controller's approval acknowledges writes that are later
# truncated (KAFKA-2729).
#
# assay run --mode isr --time 25s --clients 40 --seed 1 --set preset=vendor --set min.insync.replicas=2 --plan nemesis/plans/zombie-leader-isr.yaml
# assay run --mode isr --time 25s --clients 40 --seed 1 --set preset=vendor --plan nemesis/plans/zombie-leader-isr.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: partition/alone, nodes: n1, after: 1, at: 1s, for: 9s}
