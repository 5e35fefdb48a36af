# n1 and n3 have messages that n2 lacks. n2 becomes leader and n3 truncates them, but n1 keeps them
# and becomes leader again. If n1 relies on n3's fetch offset from the earlier epoch, it commits
# those messages as soon as n2 has them. They are then lost when n3 becomes leader (KIP-320).
#
# assay run --mode isr --time 20s --rate 400 --clients 40 --seed 1 --set preset=vendor --set min.insync.replicas=2 --set partitions=1 --plan nemesis/plans/fetches-of-an-old-epoch.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/append, nodes: n1, to: n2, after: 1, at: 1s, for: 3s, until: led n2}
  - {fault: hold/append, nodes: n2, to: n1, after: 2, at: 100ms, for: 4s, until: led n1}
  - {fault: transfer, nodes: n2, after: 3, at: 100ms, for: 1s}
  - {fault: hold/appended, nodes: n3, to: n1, after: 4, at: 200ms, for: 4s, until: led n3}
  - {fault: transfer, nodes: n1, after: 5, at: 100ms, for: 1s}
  - {fault: transfer, nodes: n3, after: 6, at: 500ms, for: 1s}
