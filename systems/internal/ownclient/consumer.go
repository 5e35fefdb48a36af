package ownclient

// This file executes dequeues, and decides to which node a consumer connects.

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

const (
	// idleTimeout is how long a consumer gets no message before it may reconnect: see leaveIdleNode.
	idleTimeout = 2 * time.Second
	// subscribeTimeout is how long the first subscription waits for a response.
	subscribeTimeout = 2 * time.Second
	// abandonsPerBacklog limits how often one message is returned to its queue: see mayAbandon.
	abandonsPerBacklog = 3
)

// errUnconfirmed is wrapped with the name of a request to which the protocol has no response.
var errUnconfirmed = harness.WithCode(fmt.Errorf("%.0wthe broker does not confirm", harness.ErrWeak), histories.CodeUnconfirmed)

// queueState is what the clients of a queue share.
type queueState struct {
	onlyConsumer *consumer // nil if each client has its own
	// subscribesSilently means that a healthy node does not respond to a subscription while the
	// queue is empty, as with a blocking request.
	subscribesSilently atomic.Bool
	published          atomic.Int64
	delivered          atomic.Int64
	nextAbandon        atomic.Int64 // a value of delivered
}

// needsResponse reports whether a dequeue fails if its subscription gets no response. Once a silent one
// has been seen to work, the queue is empty instead, but that is unconfirmed.
func (q *queueState) needsResponse() bool {
	return !q.subscribesSilently.Load() || q.delivered.Load() == 0
}

// mayAbandon spaces the abandoned deliveries. Closing a connection also returns all messages that it
// has prefetched, and a broker may discard a message at its delivery limit.
func (q *queueState) mayAbandon() bool { return q.delivered.Load() >= q.nextAbandon.Load() }

func (q *queueState) recordAbandon() {
	delivered := q.delivered.Load()
	q.nextAbandon.Store(delivered + (q.published.Load()-delivered)/abandonsPerBacklog)
}

// consumer has at most one subscription. It is safe for concurrent use.
type consumer struct {
	lock         chan struct{}          // of size 1; guards subscription, and is held during a dequeue
	owner        atomic.Pointer[client] // whose dial function the subscription uses
	subscription *subscription          // nil while it is not connected
}

func newConsumer() *consumer { return &consumer{lock: make(chan struct{}, 1)} }

// acquire locks the consumer for a client. It disconnects another client's subscription.
func (k *consumer) acquire(ctx context.Context, c *client) error {
	select {
	case k.lock <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("another process is consuming: %w", ctx.Err())
	}
	if k.owner.Swap(c) != c {
		k.disconnect()
	}
	return nil
}

func (k *consumer) release() { <-k.lock }

func (k *consumer) disconnect() {
	if k.subscription != nil {
		k.subscription.close()
		k.subscription = nil
	}
}

// closeFor disconnects the subscription of a client, if it has one.
func (k *consumer) closeFor(c *client) {
	if k.owner.Load() != c {
		return
	}
	k.lock <- struct{}{}
	defer k.release()
	if k.owner.Load() == c {
		k.disconnect()
	}
}

// dequeue executes op on one node. It closes the connection after any failure, which returns the
// deliveries to the queue.
func (c *client) dequeue(ctx context.Context, node int, op *histories.Op) error {
	if err := c.consumer.acquire(ctx, c); err != nil {
		return notApplied(err)
	}
	defer c.consumer.release()
	s, err := c.subscribe(ctx, node)
	if err != nil {
		return err
	}
	if isDrain := op.From != histories.Unset; op.Acks == histories.AcksAbandon && !isDrain && !c.queue.mayAbandon() {
		op.Acks = ""
	}
	err = target.Dequeue(ctx, op, func() (*target.Delivery, error) {
		payload, err := s.receive(ctx, c.queue.needsResponse)
		if err != nil && s.wasEmpty && !s.hasDelivered {
			err = fmt.Errorf("%w%.0w", err, errNeverDelivered)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", "Receive", err)
		}
		if s.wasEmpty = payload == ""; s.wasEmpty {
			return nil, nil //nolint:nilnil // the queue is empty
		}
		c.queue.delivered.Add(1)
		return &target.Delivery{Payload: []byte(payload), Ack: func() error { return s.ack(ctx) }}, nil
	})
	if mayHang := err == nil && s.wasEmpty && c.queue.subscribesSilently.Load(); mayHang {
		err = fmt.Errorf("%w a subscription", errUnconfirmed)
	}
	if harness.CodeOf(err) == histories.CodeAbandoned {
		c.queue.recordAbandon()
	}
	if !isSuccess(err) || ctx.Err() != nil {
		c.consumer.disconnect()
	}
	return err
}

// ack does not require that the call writes, because a library may do so in the background.
func (s *subscription) ack(ctx context.Context) error {
	var confirmed bool
	ack := s.current.methods.Ack
	err := s.run(ctx, "Ack", func() (err error) {
		confirmed, err = ack(ctx)
		return err
	})
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", "Ack", err)
	case !confirmed:
		return fmt.Errorf("%w a removal", errUnconfirmed)
	}
	return nil
}

// subscribe returns the consumer's connection to a node. The caller must have acquired the consumer.
func (c *client) subscribe(ctx context.Context, node int) (*subscription, error) {
	k := c.consumer
	if k.subscription != nil && k.subscription.node != node {
		k.disconnect()
	}
	if k.subscription == nil {
		s := &subscription{session: newSession(c.cluster, c.Queue, node, c.dial), node: node}
		if err := s.open(ctx); err != nil {
			return nil, err
		}
		k.subscription = s
	}
	return k.subscription, nil
}

// chooseConsumerNode sets readNode. A new consumer starts at the node that last acknowledged a message.
func (c *client) chooseConsumerNode(ctx context.Context) {
	if c.hasDequeued {
		c.leaveIdleNode(ctx)
		return
	}
	c.hasDequeued, c.readNode = true, int(c.lastWriter.Load())
}

// leaveIdleNode disconnects a consumer that gets no messages, if they may be elsewhere or if its node
// may have crashed without closing the connection. It keeps any other, so that a stalled subscription
// is noticed.
func (c *client) leaveIdleNode(ctx context.Context) {
	if c.consumer.acquire(ctx, c) != nil {
		return
	}
	defer c.consumer.release()
	s := c.consumer.subscription
	if s == nil || !s.wasEmpty || s.hasMessage() || s.hasFailed() {
		return
	}
	if time.Since(s.idleSince) < idleTimeout {
		return
	}
	for i := 1; i < len(c.nodes); i++ {
		if other := (s.node + i) % len(c.nodes); !c.node(c.nodes[other]).lastWrite().IsZero() {
			c.readNode = other
			c.consumer.disconnect()
			return
		}
	}
	if c.node(c.nodes[s.node]).lastFailure().After(s.idleSince) {
		c.consumer.disconnect()
	}
}

// subscribeFirst subscribes on the first node that allows it, and disconnects. That creates a durable
// subscription, such as an MQTT session, and shows whether the protocol responds to one.
func (c *client) subscribeFirst(ctx context.Context) (err error) {
	if err := c.consumer.acquire(ctx, c); err != nil {
		return err
	}
	defer c.consumer.release()
	defer c.consumer.disconnect()
	for node, name := range c.nodes {
		nodeErr := c.awaitSubscription(ctx, node)
		if nodeErr == nil {
			return nil
		}
		err = errors.Join(err, fmt.Errorf("%s: %w", name, nodeErr))
	}
	return fmt.Errorf("no node accepts a consumer: %w", err)
}

func (c *client) awaitSubscription(ctx context.Context, node int) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	s, err := c.subscribe(ctx, node)
	if err != nil {
		return err
	}
	began := time.Now()
	if _, err := s.receive(ctx, func() bool { return time.Since(began) < subscribeTimeout }); err != nil {
		return fmt.Errorf("%s: %w", "Receive", err)
	}
	c.queue.subscribesSilently.Store(!s.isSubscribed)
	return nil
}
