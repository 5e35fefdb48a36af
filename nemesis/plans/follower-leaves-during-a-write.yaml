# Batches are in the logs, and wait for follower n3, whose confirmations do not arrive. It leaves the ISR, which is
# too small then: producers get an error for what is stored, and new batches are refused. Those who send again without
# sequence numbers find n3 in sync again, and their messages are stored twice.
# Matrix rows: VKF-15
#
# assay run --mode isr --time 10s --clients 40 --seed 1 --set min.insync.replicas=3 --set replica.lag.time.max.ms=1500 --set idempotence=false --set resend=blind --plan nemesis/plans/follower-leaves-during-a-write.yaml (exit 4)
# assay run --mode isr --time 10s --clients 40 --seed 1 --set min.insync.replicas=3 --set replica.lag.time.max.ms=1500 --set resend=blind --plan nemesis/plans/follower-leaves-during-a-write.yaml
strikes:
  - {fault: hold/appended, nodes: n3, at: 3s, for: 4s}
