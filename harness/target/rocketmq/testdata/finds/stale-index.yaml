# A leader is killed with uncommitted entries, and keeps them in its consume queues: see stale-index.md.
#
# assay run --env linux --target rocketmq@5.5.0 --mode dledger --rate 20 --time 18s --plan harness/target/rocketmq/testdata/finds/stale-index.yaml (exit 3)
strikes:
  - {fault: "partition:leader/alone/with-clients", at: 2s, for: 14s}
  - {fault: "kill:leader", after: 1, at: 1s, for: 1s}
