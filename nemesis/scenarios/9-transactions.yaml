# Transactions. Swarm uses these scenarios only with the txn workload.
---
name: late-end-of-transaction
why: A delayed EndTxn request must not end the producer's next transaction.
needs: [transactions]
weight: 2
targeted: true
strikes:
  - {fault: hold/EndTxn, at: 0s, for: 4s}
---
name: late-transactional-writes
why: A delayed write must neither join a later transaction nor open one that never ends.
needs: [transactions]
targeted: true
strikes:
  - {fault: hold/Produce, at: 0s, for: 4s}
  - {fault: hold/TxnOffsetCommit, at: 0s, for: 5s}
---
name: late-producer-initialization
why: A delayed InitProducerId request may fence the producer, and must then abort its whole transaction.
needs: [transactions]
targeted: true
strikes:
  - {fault: hold/InitProducerId, at: 0s, for: 6s}
  - {fault: drop/Produce/response, at: 100ms, for: 1s}
---
name: lost-commit-responses
why: Producers retry EndTxn requests that have taken effect, first at the same coordinator and then after its crash.
needs: [transactions]
targeted: true
strikes:
  - {fault: drop/EndTxn/response, at: 0s, for: 500ms}
  - {fault: drop/EndTxn/response, at: 1.5s, for: 1s}
  - {fault: "kill:txn-coordinator", at: 2.3s, for: election + 1s}
---
name: leader-crash-with-open-transactions
why: A new or restarted leader must recover the last stable offset of transactions that cannot end yet.
needs: [transactions]
targeted: true
strikes:
  - {fault: drop/EndTxn, at: 0s, for: election + 3s}
  - {fault: "kill:leader", at: 1s, for: election + 1s}
---
name: repeated-coordinator-crash
why: Each new transaction coordinator must load the state of its predecessor.
needs: [transactions]
targeted: true
strikes:
  - {fault: "kill:txn-coordinator", at: 0s, for: election + 1s}
  - {fault: "kill:txn-coordinator", at: election + 2s, for: 500ms}
---
name: isolated-transaction-coordinator
why: A coordinator that clients still reach must not acknowledge a commit that it cannot replicate.
needs: [transactions]
targeted: true
strikes:
  - {fault: "partition:txn-coordinator/alone", at: 0s, for: election + 2.5s}
---
name: paused-transaction-coordinator
why: A replaced coordinator resumes with old state, and partitions must reject its markers.
needs: [transactions]
targeted: true
strikes:
  - {fault: "pause:txn-coordinator", at: 0s, for: election + 3s}
---
name: coordinator-crash-before-markers
why: The coordinator crashes after deciding transactions, so its successor must write their markers.
needs: [transactions]
weight: 2
targeted: true
strikes:
  - {fault: "drop:all/marker", at: 0s, for: 1.2s}
  - {fault: "kill:txn-coordinator", at: 1s, for: election + 1s}
---
name: late-transaction-markers
why: The markers of a replaced coordinator arrive during later transactions, and must not end them.
needs: [transactions]
weight: 2
targeted: true
strikes:
  - {fault: "hold:txn-coordinator/marker", at: 0s, for: election + 6s}
  - {fault: "partition:txn-coordinator/alone", at: 1s, for: election + 2s}
---
name: duplicate-transaction-markers
why: The responses to markers are lost, so the coordinator writes the markers again.
needs: [transactions]
targeted: true
strikes:
  - {fault: "drop:all/marked", at: 0s, for: 1.5s}
---
name: late-partition-verification
why: A transaction may end between the verification of a write and its append.
needs: [transactions]
targeted: true
strikes:
  - {fault: "hold:all/verified", at: 0s, for: 1.5s}
  - {fault: "hold:all/verified", at: 2.5s, for: 4s}
---
name: retries-overtake-markers
why: A coordinator retries markers after a timeout. The first copies arrive while the next transactions are open.
needs: [transactions]
weight: 2
targeted: true
strikes:
  - {fault: "hold:all/marker", at: 0s, for: 6s}
  - {fault: drop/EndTxn, at: 2s, for: 6s}
