# n3 is fully caught up when it loses its disk and leaves the ISR. Its replication is then delayed.
# The leader must disregard its earlier fetch offset: n3 must not rejoin the ISR or be elected until
# it has replicated the log again.
#
# assay run --mode isr --time 20s --rate 400 --clients 40 --seed 1 --set preset=vendor --set min.insync.replicas=2 --set partitions=1 --plan nemesis/plans/last-fetch-before-a-shrink.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/append, nodes: n1, to: n3, after: 1, at: 2s, for: 4s, until: led n3}
  - {fault: wipe, nodes: n3, after: 2, at: 100ms, for: 500ms}
  - {fault: transfer, nodes: n3, after: 3, at: 1500ms, for: 6s}
