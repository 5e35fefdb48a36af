// Package e2e tests the built binary as its users run it: as processes on loopback, with real Kafka
// clients. It contains only tests.
//
// # Client tests
//
// Each cluster has three nodes. All clients run concurrently, with their own defaults where
// possible:
//
//  1. Each client creates a topic, describes it, changes a setting, adds partitions and deletes it.
//  2. Each client produces with every compression codec. The stored batches must use that codec,
//     and every client reads all of them.
//  3. Each consumer is waiting on an empty partition when its leader is killed. Every client then
//     produces, and must read the messages of all clients.
//  4. Each client produces and consumes while one leader is killed, another is stopped, and
//     leadership is transferred. No acknowledged message may be lost, skipped, reordered or
//     duplicated. Against Kafka, the only fault is one killed leader.
//  5. Each client commits and aborts transactions, with and without consumer offsets, and is fenced
//     by a successor. It then reads with read_committed past an aborted transaction and up to an
//     open one. The Java client uses version 2 of the protocol (KIP-890);
//     TestOldTransactionProtocol repeats this step with the old one.
//  6. Each client runs a two-member consumer group per protocol. The group coordinator is killed
//     during consumption and stays down; in master-slave mode the operator promotes a follower.
//     Every message must be processed, and none that was committed before the kill may be processed
//     again. One member then leaves, and the other must take over. Finally, kafka-consumer-groups
//     --describe must show the correct lag.
//
// Two more tests use one node, and make clients runs them with Kafka too:
//
//   - TestGroupFeatures has the Java client use static members, cooperative rebalancing, regular
//     expressions and read_committed. Kafka's tools list, describe, reset and delete groups, and
//     read __consumer_offsets. Only make clients runs it.
//   - TestResponsesMatchKafka sends more than 300 raw consumer group requests, most of them
//     invalid. The error codes must be Kafka's (testdata/kafka-answers.txt), except for the few
//     that the test names.
package e2e
