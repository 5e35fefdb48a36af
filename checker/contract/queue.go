package contract

import "time"

// Queue is what a guarantee says about the deliveries of a queue. The zero value is the default.
type Queue struct {
	// Redelivery is the timeout after which a broker delivers an unacknowledged message again, even
	// if its consumer is still connected. See RedeliveryTimeout.
	Redelivery time.Duration
	// SingleConsumer means that only one consumer may be connected at a time, as for an MQTT session.
	SingleConsumer bool
	// FIFO means that messages are first delivered in the order in which they were enqueued.
	FIFO bool
	// Subscribes means that consumers have subscriptions, to which the broker may push messages before
	// a dequeue asks for them.
	Subscribes bool
	// DurableRemovals means that the broker confirmed each ok dequeue, and that it must by then have
	// synced the removal on as many nodes as an acknowledged message.
	DurableRemovals bool
}

// HasSession reports whether the queue belongs to one consumer's subscription, as in MQTT. A crash that
// may lose messages may then lose the subscription too.
func (q Queue) HasSession() bool { return q.Subscribes && q.SingleConsumer }

// RedeliveryTimeout returns Redelivery, but at least the time that any broker gets to notice that a
// consumer has gone.
func (q Queue) RedeliveryTimeout() time.Duration { return max(q.Redelivery, 5*time.Second) }
