title: A delayed EndTxn ends the producer's next transaction
kind: bug
source: https://issues.apache.org/jira/browse/KAFKA-17754
# Half of the transactions abort, so each late request has an even chance to contradict the client.
run: >-
  --workload txn --nodes 1 --time 10s --rate 150 --clients 5 --set min.insync.replicas=1
  --set producers=10 --set members=0 --set churn=never --set aborts=50 --set transaction.timeout.ms=60000
  --set transaction.abort.timed.out.transaction.cleanup.interval.ms=10000
# Each injection holds one request per producer. A run is inconclusive unless the broker has responded
# to one of them during a later transaction.
plan:
  strikes:
    - {fault: hold/EndTxn, at: 1s, for: 4s}
    - {fault: hold/EndTxn, at: 5500ms, for: 4s}
shows: [aborted-read, torn-transaction, lost-transaction]
symptom: atomicity broken
signatures:
  - {class: aborted-read, cause: late-request, set: {transaction.protocol: v1}}
  - {class: precommitted-read, cause: late-request, set: {transaction.protocol: v1}}
  - {class: torn-transaction, cause: late-request, set: {transaction.protocol: v1}}
  - {class: lost-transaction, cause: late-request, set: {transaction.protocol: v1}}
bad: {target: kafka@4.4.0, run: --set transaction.protocol=v1, label: old client protocol, seen: 10/10}
fixed: {target: kafka@4.4.0, run: --set transaction.protocol=v2, label: client protocol v2, seen: 0/10}
affects:
  hazard: late-end
why: >-
  In the old protocol, a producer uses one epoch for many transactions, so an EndTxn request does not
  identify its transaction. If the request arrives after its own retry, it commits or aborts whatever
  the producer has written since. Protocol v2 (KIP-890) raises the epoch after each transaction, but
  brokers still serve clients that do not implement it.
taught: >-
  A guarantee that needs a new protocol holds only when the clients have been upgraded too.
