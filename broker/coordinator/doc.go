// Package coordinator manages consumer groups: membership, partition assignment and committed
// offsets. It serves both of Kafka's protocols: classic, in which a member computes the assignment,
// and KIP-848, in which the coordinator does.
//
// It does not replicate. Groups are spread over shards, and a Store says which node has each shard
// and keeps its records. A node loads a shard when it is first asked about one of its groups, so a
// cluster without groups has no goroutine, topic or file for them.
//
// A change takes effect in memory when its records are appended, but no response exposes it until
// they are durable. If the outcome of a write is indeterminate, the shard is reloaded from the
// Store.
//
// A group has members of one protocol at a time, as in Kafka with
// group.consumer.migration.policy=disabled. There are no share groups or streams groups.
//
// Offsets that are committed in a transaction are pending until its marker arrives (KIP-447). The
// transaction coordinator is another package, which keeps its own state in a TopicStore.
//
// Sources: https://kafka.apache.org/protocol; KIP-211 (expiry), KIP-345 (static members), KIP-394
// (member ids), KIP-814 (static leaders), KIP-848 and KIP-1251 (commits of an earlier epoch);
// Apache Kafka 4 where those say nothing.
package coordinator
