// Package kafka serves the Kafka wire protocol over a Backend: framing, versions, validation, long
// polling and pipelining. Replication, storage and leadership belong to the Backend, and consumer
// groups and transactions to coordinators. Authentication and fetch sessions are not supported: every
// Fetch response has session id 0, as from a Kafka broker whose session cache is full.
//
// Each connection has two goroutines. One reads requests and starts them in arrival order; the
// other completes them in that order and writes the responses. Produce requests append immediately,
// or as soon as their transaction is verified, so many can await acknowledgement at once. Any other
// request runs when it reaches the head of the queue, and blocks later requests until then. Clients
// therefore see the same responses as with sequential processing.
//
// The memory of a connection is bounded by one request, one response, and Config.MaxInFlight
// waiting Produce requests. Their batches belong to the Backend. A Produce request with too many
// partitions for this bound is answered before the next one starts.
//
// Sources: https://kafka.apache.org/protocol, and the behaviour of Apache Kafka 3.x, cited in the
// comments, where that page says nothing.
package kafka
