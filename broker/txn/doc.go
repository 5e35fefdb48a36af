// Package txn is the transaction coordinator. It assigns producer ids and epochs to transactional
// ids, decides the outcome of each transaction, and writes that outcome to the transaction's
// partitions as markers. It serves both protocol versions of KIP-890.
//
// It does not replicate. The state is in the compacted topic __transaction_state, and the leader of
// each of its partitions coordinates the transactional ids that hash to that partition, called a
// shard. Until the topic exists, the package runs no goroutine.
//
// These rules keep transactions atomic:
//
//   - A response to a producer waits for a write that began after its request arrived. So it exposes
//     only durable state, and a deposed coordinator cannot send it.
//   - Markers are sent only when the decision is durable, and the next transaction of the id begins
//     only when every partition has acknowledged its marker.
//   - Before a marker that may still be in flight is sent again, the id's coordinator epoch is raised
//     durably. The partition then rejects the late copy, which could end a later transaction.
//   - If a write fails, the shard is discarded and loaded again from the log.
//
// Sources: KIP-98 (transactions), KIP-360 (epoch bumps), KIP-664 (admin requests), KIP-890
// (verification, version 2) and KIP-1228 (marker epochs); Apache Kafka 4 where those say nothing.
package txn
