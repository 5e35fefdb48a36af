# The leader is a second ahead of its followers when it is killed.
#
# assay run --mode isr --time 25s --clients 40 --seed 1 --set preset=vendor --set partitions=1 --set topics=1 --set acks=1 --plan nemesis/plans/leader-dies.yaml (exit 4)
strikes:
  - {fault: "partition:leader/alone", at: 5s, for: 2s}
  - {fault: "kill:leader", after: 1, at: 1s, for: 8s}
