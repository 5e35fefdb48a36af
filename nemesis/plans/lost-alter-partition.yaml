# n3 catches up, and its leader n2 asks the controller (n1) to add it to the ISR. The response is
# lost on a slow network. n3 can now be elected, so n2 must wait for it although the change is
# unconfirmed. n3 receives no more records and becomes the next leader (KIP-497).
#
# assay run --mode isr --time 25s --rate 400 --clients 40 --seed 1 --set preset=vendor --set min.insync.replicas=2 --set partitions=1 --set replica.lag.time.max.ms=1000 --plan nemesis/plans/lost-alter-partition.yaml
strikes:
  - {fault: transfer, nodes: n2, at: 1s, for: 1s}
  - {fault: pause, nodes: n3, after: 1, at: 500ms, for: 4s}
  - {fault: slow, nodes: n2, after: 2, at: 3500ms, for: 4s}
  - {fault: drop/decided, nodes: n1, to: n2, after: 2, at: 3500ms, for: 4s}
  - {fault: hold/append, nodes: n2, to: n3, after: 4, at: 0s, when: asked n2, for: 3s, until: led n3}
  - {fault: transfer, nodes: n3, after: 5, at: 500ms, for: 2s}
