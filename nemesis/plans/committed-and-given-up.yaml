# One follower loses power while the other is paused, and then the leader is paused. With
# flush=async the followers elect a leader that lacks committed entries. When the old leader
# resumes, it must truncate those entries and become a follower.
#
# assay run --mode dledger --time 20s --seed 1 --set flush=async --plan nemesis/plans/committed-and-given-up.yaml (exit 4)
# assay run --mode dledger --time 20s --seed 1 --plan nemesis/plans/committed-and-given-up.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: pause, nodes: n3, after: 1, at: 2s, for: 6s}
  - {fault: power, nodes: n2, after: 2, at: 2s, for: 200ms}
  - {fault: pause, nodes: n1, after: 3, at: 0s, for: 8s}
