# Clusters that elect their leaders.
---
name: leader-paused-for-an-election
why: Three times, the leader is paused for about as long as an election takes, and resumes while
  clients still use it.
needs: [elections]
weight: 1
strikes:
  - {fault: "pause:leader", at: 0s, for: 1.3 election}
  - {fault: "pause:leader", at: 1.3 election + 1.7s, for: 1.3 election}
  - {fault: "pause:leader", at: 2.6 election + 3.4s, for: 1.3 election}
---
name: leader-isolated-for-an-election
why: Three times, the leader is isolated for about as long as an election takes, and returns while
  clients still use it.
needs: [elections]
weight: 1
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: 1.3 election}
  - {fault: "partition:leader/alone", at: 1.3 election + 1.7s, for: 1.3 election}
  - {fault: "partition:leader/alone", at: 2.6 election + 3.4s, for: 1.3 election}
---
name: slow-leader-learns-of-election-late
why: A leader on a slow link learns of its successor late, and relies on old responses from its
  followers until then.
needs: [elections]
weight: 1
strikes:
  - {fault: "slow:leader", at: 0s, for: 8s}
  - {fault: transfer, at: 1s, for: 2s}
  - {fault: transfer, at: 5s, for: 2s}
---
name: voter-restarts-before-election
why: A follower restarts and forgets when it last heard from the leader, just before the leader is
  paused.
needs: [elections]
weight: 1
strikes:
  - {fault: "partition:follower/alone", at: 0s, for: 0.5 election + 100ms}
  - {fault: "restart:follower", at: 0.5 election, for: 100ms}
  - {fault: "pause:leader", at: 0.5 election + 100ms, for: election}
---
name: successive-leaders-crash
why: Leaders crash as soon as they are elected, before they can replicate their entries.
needs: [elections]
weight: 1
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: 2 election + 2s}
  - {fault: kill@led, at: 500ms, for: 2s}
  - {fault: kill@led, at: election + 1s, for: 2s}
  - {fault: "restart:leader", at: 2 election + 3s, for: 100ms}
---
name: successive-leaders-fail-on-slow-network
why: Leaders are paused or crash in quick succession, and slow links keep their entries from being
  replicated.
needs: [elections]
weight: 1
strikes:
  - {fault: "slow:all", at: 0s, for: 2 election + 6s}
  - {fault: pause@led, at: 0s, for: 2s}
  - {fault: "kill:leader", at: 100ms, for: election + 1s}
  - {fault: kill@led, at: election + 2s, for: 2s}
  - {fault: "kill:leader", at: 2 election + 3s, for: 1s}
---
name: voter-loses-power
why: A voter loses power between two candidates' requests. It must not vote twice in one term.
needs: [elections]
weight: 1
strikes:
  - {fault: "kill:leader", at: 0s, for: election + 2s}
  - {fault: power@recorded, at: 100ms, for: 50ms}
  - {fault: kill@led, at: 200ms, for: 2s}
---
name: voters-restart-during-election
why: Voters restart while vote requests are in flight on slow links. They must not vote twice in one
  term.
needs: [elections]
weight: 1
strikes:
  - {fault: "slow:all", at: 0s, for: election + 5s}
  - {fault: "pause:leader", at: 1s, for: election + 2s}
  - {fault: restart@recorded, at: 1.1s, for: 50ms}
  - {fault: restart@recorded, at: 1.5s, for: 50ms}
---
name: election-with-wiped-voter
why: One follower lags and the other has lost its disk when the leader crashes. They must not elect
  an incomplete log.
needs: [elections]
weight: 1
strikes:
  - {fault: "pause:follower", at: 0s, for: 3s}
  - {fault: "wipe:follower", at: 2s, for: 500ms}
  - {fault: "kill:leader", at: 2.8s, for: election + 4s}
---
name: election-after-voter-power-loss
why: One follower lags and the other has lost its unflushed tail when the leader crashes.
needs: [elections]
weight: 1
strikes:
  - {fault: "slowdisk:all", at: 0s, for: election + 7s}
  - {fault: "partition:follower/alone", at: 1s, for: 3s}
  - {fault: "power:follower", at: 3.5s, for: 100ms}
  - {fault: "kill:leader", at: 3.6s, for: election + 3s}
---
name: election-during-member-removal
why: The leader is replaced while a member is being removed, and then a follower loses power.
needs: [elections]
weight: 1
strikes:
  - {fault: "remove:follower", at: 0s, for: election + 5s}
  - {fault: "pause:leader", at: 1s, for: election + 1s}
  - {fault: "power:follower", at: election + 3s, for: 1s}
---
name: leader-isolated-during-member-addition
why: The leader is isolated while a new member joins.
needs: [elections]
weight: 1
strikes:
  - {fault: "add:follower", at: 0s, for: 500ms}
  - {fault: "partition:leader/alone", at: 1s, for: election + 2s}
---
name: leader-crash-during-member-addition
why: The leader crashes while a new member joins and a follower lags.
needs: [elections]
weight: 1
strikes:
  - {fault: "slow:follower", at: 0s, for: election + 8s}
  - {fault: "add:follower", at: 1s, for: 500ms}
  - {fault: "kill:leader", at: 2s, for: election + 3s}
---
name: leader-paused-during-catch-up
why: A follower returns from a long isolation, and the leader is paused while it sends the backlog
  or a snapshot.
needs: [elections]
weight: 1
strikes:
  - {fault: "partition:follower/alone", at: 0s, for: 9s}
  - {fault: "slow:all", at: 8s, for: election + 4s}
  - {fault: "pause:leader", at: 10s, for: election + 1s}
