// Package kafka serves the Kafka wire protocol over a Backend: framing, versions, validation, long
// polling and pipelining. It decides nothing about replication, storage or leadership. It passes
// requests about consumer groups to a Coordinator. It has no authentication or transactions. It
// keeps no fetch sessions: every answer has session 0, like that of a Kafka broker whose session
// cache is full.
//
// Each connection has two goroutines. One reads requests, and starts them in the order of arrival.
// The other completes them in that order, and writes the responses. A Produce request starts with
// its appends, so many of them can wait for their acknowledgements at once. Every other request is
// carried out when it is next to be answered, and nothing after it starts before. So a client sees
// the same answers as from a broker that carries out one request after the other.
//
// The memory of a connection is bounded by one request, one response, and Config.MaxInFlight
// waiting Produce requests. Their batches belong to the Backend. A Produce request with too many
// partitions for this bound is answered before the next one starts.
//
// Sources: https://kafka.apache.org/protocol, and the behaviour of Apache Kafka 3.x, cited in the
// comments, where that page says nothing.
package kafka
