# How leaders wait for followers, and how leaders are replaced.
---
name: replication-timeout-then-leader-wipe
why: The leader times out waiting for its followers, and then loses the only copy of those writes.
needs: [promotion]
weight: 1
targeted: true
strikes:
  - {fault: "hold:all/append", at: 0s, for: lag + 3.5s}
  - {fault: "wipe:leader", at: lag + 2.5s, for: 1s}
---
name: retries-after-replication-timeout
why: Responses are lost after replication has timed out. The retries must not get a stronger
  acknowledgement.
needs: [timeout]
weight: 1
targeted: true
strikes:
  - {fault: "hold:all/append", at: 0s, for: lag + 3.5s}
  - {fault: "drop:all/produced", at: lag + 1s, for: 300ms}
  - {fault: "wipe:leader", at: lag + 2.5s, for: 1s}
---
name: replication-timeout-before-flush
why: A batch times out when its replicas have written it but not flushed it.
needs: [three-nodes, promotion]
weight: 1
targeted: true
strikes:
  - {fault: "pause:follower", at: 0s, for: lag + 1s}
  - {fault: "slowdisk:follower/hang", at: 100ms, for: lag + 1s}
  - {fault: "slowdisk:leader/hang", at: lag + 1.5s, for: lag + 1s}
---
name: retries-reach-promoted-leader
why: Produce responses are lost, and the retries reach the next leader.
needs: [promotion]
weight: 1
targeted: true
strikes:
  - {fault: "drop:all/produced", at: 0s, for: 1s}
  - {fault: transfer, at: 500ms, for: 2s}
  - {fault: promote, at: 3s, for: 1s}
---
name: lagging-follower-promoted
why: The operator promotes a follower that lags, by force if necessary.
needs: [promotion]
weight: 1
targeted: true
strikes:
  - {fault: "pause:follower", at: 0s, for: 2s}
  - {fault: "kill:leader", at: 1.8s, for: 4s}
  - {fault: "promote:follower", at: 2.2s, for: 2s}
---
name: leader-isolated-during-transfer
why: The leader is isolated just after a leadership transfer has started.
needs: [three-nodes, promotion]
weight: 1
targeted: true
strikes:
  - {fault: transfer, at: 0s, for: 3s}
  - {fault: "partition:leader/alone", at: 30ms, for: 3s}
---
name: leader-isolated-during-slow-transfer
why: The leader is isolated during a leadership transfer while its successor still fetches from it.
needs: [three-nodes, promotion]
weight: 1
targeted: true
strikes:
  - {fault: "slow:follower", at: 0s, for: 4s}
  - {fault: transfer, at: 1s, for: 3s}
  - {fault: "partition:leader/alone", at: 1.5s, for: 3s}
---
name: promotion-resumes-after-crash
why: A promotion loses a node halfway and must start again.
needs: [three-nodes, promotion]
weight: 1
targeted: true
strikes:
  - {fault: kill@recorded, at: 0s, for: 1.5s}
  - {fault: promote, at: 100ms, for: 4s}
---
name: transfer-loses-node
why: A leadership transfer loses a node halfway, and the node stays down.
needs: [three-nodes, promotion]
weight: 1
targeted: true
strikes:
  - {fault: kill@recorded, at: 0s, for: 3s}
  - {fault: transfer, at: 100ms, for: 2s}
---
name: old-leader-meets-wiped-follower
why: The old leader returns while its successor is down, and finds a wiped follower that has
  forgotten the new epoch.
needs: [three-nodes, promotion]
weight: 1
targeted: true
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: 3s}
  - {fault: promote, at: 700ms, for: 1.5s}
  - {fault: "kill:leader", at: 2.5s, for: 5s}
  - {fault: "wipe:follower", at: 2.7s, for: 200ms}
---
name: stale-leader-resumes
why: A leader is paused during a write and replaced. It receives reads before it notices that its
  term has ended.
needs: [elections]
weight: 1
targeted: true
strikes:
  - {fault: "pause:leader/writing", at: 0s, for: election + 500ms}
  - {fault: "pause:leader/writing", at: election + 2.5s, for: election + 1.5s}
---
name: restarted-leader-sees-lagging-follower
why: A leader restarts and can reach only a follower that lags.
needs: [three-nodes, promotion]
weight: 1
targeted: true
strikes:
  - {fault: "kill:follower", at: 0s, for: 1.5s}
  - {fault: "kill:follower", at: 1s, for: 2.5s}
  - {fault: "restart:leader", at: 1.1s, for: 200ms}
---
name: control-messages-lost-on-rejoin
why: Infrequent requests and responses are lost while a replaced leader rejoins.
needs: [promotion]
weight: 1
targeted: true
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: 2s}
  - {fault: promote, at: 500ms, for: 1s}
  - {fault: "drop:all/rare", at: 2s, for: 3s}
---
name: control-messages-delayed-in-promotion
why: Infrequent requests and responses are delayed during a leadership transfer and a promotion.
needs: [promotion]
weight: 1
targeted: true
strikes:
  - {fault: "hold:all/rare", at: 0s, for: 4s}
  - {fault: transfer, at: 100ms, for: 1s}
  - {fault: promote, at: 2.5s, for: 1s}
---
name: control-messages-lost-in-election
why: Infrequent requests and responses are lost while an isolated leader is replaced and rejoins.
needs: [elections]
weight: 1
targeted: true
strikes:
  - {fault: "drop:all/rare", at: 0s, for: election + 4s}
  - {fault: "partition:leader/alone", at: 100ms, for: election + 2s}
---
name: control-messages-delayed-on-rejoin
why: Infrequent requests and responses are delayed while a follower rejoins, and a follower loses
  power.
needs: [elections]
weight: 1
targeted: true
strikes:
  - {fault: "kill:follower", at: 0s, for: 3s}
  - {fault: "hold:all/rare", at: 3s, for: 4s}
  - {fault: "power:follower", at: 3.5s, for: 200ms}
---
name: lease-expires-during-pause
why: A leader's lease expires while it is paused. It must not serve reads from that lease when it
  resumes.
needs: [lease]
weight: 1
targeted: true
strikes:
  - {fault: "pause:leader/writing", at: 0s, for: election + 500ms}
  - {fault: "pause:leader/writing", at: election + 2.5s, for: election + 1.5s}
---
name: lease-during-slow-transfer
why: A leader is isolated during a leadership transfer on slow links. Its lease must not overlap its
  successor's term.
needs: [lease]
weight: 1
targeted: true
strikes:
  - {fault: "slow:all", at: 0s, for: 0.9 election + 4.1s}
  - {fault: transfer, at: 500ms, for: 2s}
  - {fault: "partition:leader/alone", at: 900ms, for: 0.9 election + 1.6s}
---
name: lease-during-delayed-vote
why: The vote requests of a leadership transfer arrive after the leader, which held a lease, has
  been isolated.
needs: [lease]
weight: 1
targeted: true
strikes:
  - {fault: "hold:all/vote", at: 0s, for: 600ms}
  - {fault: transfer, at: 100ms, for: 1s}
  - {fault: "partition:leader/alone", at: 400ms, for: election + 1s}
---
name: leader-loses-unflushed-tail
why: A leader restarts without its unflushed records, which a follower still has, and a promotion
  follows.
needs: [unflushed, promotion]
weight: 2
targeted: true
lossy: true
strikes:
  - {fault: "power:leader", at: 0s, for: 333333333ns}
  - {fault: promote, at: 3s, for: 2s}
---
name: only-complete-replica-isolated
why: One follower lags after a clean restart, the other loses its tail, and the leader is isolated
  during the promotion.
needs: [unflushed, promotion, three-nodes]
weight: 2
targeted: true
lossy: true
strikes:
  - {fault: "restart:follower", at: 0s, for: 2s}
  - {fault: "partition:leader/alone", at: 1.5s, for: 5s}
  - {fault: "power:follower", at: 1.52s, for: 250ms}
  - {fault: promote, at: 3.5s, for: 2s}
---
name: only-complete-replica-paused
why: One follower lags after a clean restart, the leader loses its tail, and the other follower is
  paused during the promotion.
needs: [unflushed, promotion, three-nodes]
weight: 2
targeted: true
lossy: true
strikes:
  - {fault: "restart:follower", at: 0s, for: 2s}
  - {fault: "pause:follower", at: 1.5s, for: 7s}
  - {fault: "power:leader", at: 1.52s, for: 250ms}
  - {fault: promote, at: 4.5s, for: 2s}
---
name: two-replicas-lose-unflushed-tails
why: Two nodes lose their unflushed tails. Neither may take the other as proof that its log is
  complete.
needs: [unflushed, promotion, three-nodes]
weight: 2
targeted: true
lossy: true
strikes:
  - {fault: "pause:follower", at: 0s, for: 4s}
  - {fault: "power:leader", at: 20ms, for: 250ms}
  - {fault: "power:follower", at: 30ms, for: 250ms}
---
name: follower-read-before-truncation
why: A former leader receives follower reads before it has truncated its divergent tail.
needs: [follower-reads, elections]
weight: 1
targeted: true
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: election + 3s}
  - {fault: "slowdisk:all", at: election + 2s, for: 2s}
---
name: retries-reach-elected-leader
why: A new leader receives retries of batches that it has stored but does not yet know to be
  committed.
needs: [elections]
weight: 1
targeted: true
strikes:
  - {fault: "slow:all", at: 0s, for: election + 3s}
  - {fault: "drop:all/produced", at: 500ms, for: 0.5 election + 500ms}
  - {fault: "kill:leader", at: 1s, for: election}
---
name: leader-steps-down-on-fsync-failure
why: A leader whose fsync fails must step down.
needs: [elections]
weight: 1
targeted: true
strikes:
  - {fault: "fsync:leader", at: 0s, for: election + 8s}
---
name: leader-steps-down-on-full-disk
why: A leader whose disk is full must step down.
needs: [elections]
weight: 1
targeted: true
strikes:
  - {fault: transfer, at: 0s, for: 500ms}
  - {fault: "full:leader", at: 1s, for: election + 6s}
---
name: leader-steps-down-on-hung-disk
why: A leader whose disk hangs must step down.
needs: [elections]
weight: 1
targeted: true
strikes:
  - {fault: "slowdisk:leader/hang", at: 0s, for: election + 4s}
