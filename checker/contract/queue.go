package contract

import "time"

// Queue is what a guarantee says about the deliveries of a queue. The zero value is the default.
type Queue struct {
	// Redelivery is the longest that a broker may take to deliver a message again, after its
	// consumer has gone without acknowledging it.
	Redelivery time.Duration
	// SingleConsumer means that only one consumer may be connected at a time, as for an MQTT session.
	SingleConsumer bool
	// FIFO means that messages are first delivered in the order in which they were enqueued.
	FIFO bool
}
