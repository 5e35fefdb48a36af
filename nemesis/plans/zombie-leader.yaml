# Leader n1 is replaced without noticing: its new requests are blocked, and the responses to its
# earlier ones are delayed for longer than any lease. When those stale responses arrive, n1 appears
# to have a quorum, but it must not acknowledge writes or serve reads. Long timeouts give clients
# time to reach both leaders.
#
# assay run --mode dledger --time 15s --clients 40 --set heartbeat.ms=2000 --set election.ms=2000 --set lease.ms=2000 --seed 2 --plan nemesis/plans/zombie-leader.yaml
# assay run --mode dledger --time 15s --clients 40 --set heartbeat.ms=2000 --set election.ms=2000 --set lease.ms=2000 --set read=lease --seed 2 --plan nemesis/plans/zombie-leader.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/append, nodes: n1, after: 1, at: 1900ms, for: 6s}
  - {fault: hold/appended, nodes: n2, to: n1, after: 1, at: 2s, for: 1900ms}
  - {fault: hold/appended, nodes: n3, to: n1, after: 1, at: 2s, for: 3800ms}
  - {fault: hold/heartbeat, nodes: n1, after: 1, at: 2500ms, for: 6s}
  # n1 does not learn of the election either.
  - {fault: hold/vote, nodes: [n2, n3], to: n1, after: 1, at: 2500ms, for: 6s}
  - {fault: hold/heartbeat, nodes: [n2, n3], to: n1, after: 1, at: 2500ms, for: 6s}
