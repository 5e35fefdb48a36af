# n3 stops receiving records, and its leader n2 requests an ISR without it. n3 is elected before the
# request reaches the controllers. If the leader stops waiting for n3 before the ISR change is
# committed, n3 is elected without some acknowledged writes.
#
# assay run --mode isr --time 20s --rate 400 --clients 40 --seed 1 --set preset=vendor --set min.insync.replicas=2 --set partitions=1 --plan nemesis/plans/shrink-under-way.yaml
strikes:
  - {fault: transfer, nodes: n2, at: 1s, for: 1s}
  - {fault: hold/append, nodes: n2, to: n3, after: 1, at: 1s, for: 8s, until: led n3}
  - {fault: slow, nodes: n2, after: 2, at: 1s, for: 6s, until: led n3}
  - {fault: transfer, nodes: n3, after: 2, at: 1s, when: asked n2, for: 2s}
