# One follower loses power while the other is paused, and then the leader crashes. With flush=async
# neither follower has the writes acknowledged during the pause, so they are lost when the two elect
# a leader. With flush=sync nothing is lost.
#
# assay run --mode dledger --time 20s --seed 1 --set flush=async --plan nemesis/plans/one-power-loss.yaml (exit 4)
# assay run --mode dledger --time 20s --seed 1 --plan nemesis/plans/one-power-loss.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: pause, nodes: n3, after: 1, at: 2s, for: 6s}
  - {fault: power, nodes: n2, after: 2, at: 2s, for: 200ms}
  - {fault: kill, nodes: n1, after: 3, at: 0s, for: 8s}
