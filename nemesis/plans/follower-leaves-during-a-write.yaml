# Appended batches wait for follower n3, whose fetch requests are delayed. When n3 leaves the ISR,
# the ISR falls below min.insync.replicas: producers get an error for the stored batches, and new
# batches are rejected. Producers without idempotence retry after n3 has rejoined, which duplicates
# their messages.
# Matrix rows: VKF-15
#
# assay run --mode isr --time 10s --clients 40 --seed 1 --set preset=vendor --set min.insync.replicas=3 --set replica.lag.time.max.ms=1500 --set idempotence=false --set resend=blind --plan nemesis/plans/follower-leaves-during-a-write.yaml (exit 4)
# assay run --mode isr --time 10s --clients 40 --seed 1 --set preset=vendor --set min.insync.replicas=3 --set replica.lag.time.max.ms=1500 --set resend=blind --plan nemesis/plans/follower-leaves-during-a-write.yaml
strikes:
  - {fault: hold/appended, nodes: n3, at: 3s, for: 4s}
