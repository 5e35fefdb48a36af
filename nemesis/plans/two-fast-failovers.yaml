# n2 is briefly the leader and appends unreplicated messages. n1, which has no records from that
# epoch, becomes leader again and writes different messages at the same offsets. n2 stays in the ISR
# and is elected next. Logs must be compared by leader epoch: comparing only end offsets makes n2
# keep divergent messages or truncate committed ones (KIP-279).
#
# assay run --mode isr --time 20s --rate 400 --clients 40 --seed 1 --set preset=vendor --set min.insync.replicas=2 --set partitions=1 --plan nemesis/plans/two-fast-failovers.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/append, nodes: n2, after: 1, at: 1s, for: 2s, until: led n1}
  - {fault: transfer, nodes: n2, after: 2, at: 100ms, for: 1s}
  - {fault: slowdisk, nodes: n2, after: 3, at: 190ms, for: 2s}
  - {fault: transfer, nodes: n1, after: 3, at: 200ms, for: 1s}
  - {fault: hold/append, nodes: n1, after: 5, at: 30ms, for: 2s, until: led n2}
  - {fault: transfer, nodes: n2, after: 6, at: 100ms, for: 1s}
