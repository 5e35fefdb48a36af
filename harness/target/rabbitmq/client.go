package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/wire"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/payload"
)

const (
	// heartbeatInterval lets a node detect a partitioned client, and requeue its unacknowledged
	// messages.
	heartbeatInterval = 2 * time.Second
	// A stream does not signal that a consumer has reached its end. A poll therefore waits this
	// long for its first message and for each further one, or longer if the node was slow to start
	// the consumer.
	firstMessageWait, nextMessageWait = 50 * time.Millisecond, 2 * time.Millisecond
	// The maximum number of messages per poll, and per step of a final read or replica scan.
	maxPollMessages, maxFinalReadMessages = 50, 2000
)

// client executes the operations of one process (a logical client, as in Jepsen). It uses one node
// until an operation fails, and then moves to the next. It never retries a request.
type client struct {
	*system
	dial      target.DialFunc
	nodeIndex int

	node         harness.NodeID
	socket       net.Conn // nil if not connected
	conn         *amqp.Connection
	ch           *amqp.Channel
	returns      chan amqp.Return
	deliveredEnd int64 // one past the highest offset delivered on this connection
}

// Close closes the client's connection. The node requeues the client's unacknowledged messages.
func (c *client) Close() error {
	if c.socket != nil {
		_ = c.socket.Close() // the library may have closed it
		c.socket = nil
	}
	return nil
}

// withChannel ensures that c.ch is a channel to node n, or to any node if n is empty, and then
// calls f. The AMQP library does not support contexts, so the connection is closed when ctx is
// done.
func (c *client) withChannel(ctx context.Context, n harness.NodeID, f func() error) (err error) {
	if c.socket != nil && (c.ch.IsClosed() || n != "" && n != c.node) {
		_ = c.Close()
	}
	defer func() {
		if err != nil {
			_ = c.Close()
			c.nodeIndex++
		}
		if err != nil && ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
			err = fmt.Errorf("%w: %w", ctx.Err(), err) // the connection was closed because ctx is done
		}
	}()
	isNewConn := c.socket == nil
	if isNewConn {
		c.node = cmp.Or(n, c.nodes[c.nodeIndex%len(c.nodes)])
		if c.socket, err = c.dial(ctx, "tcp", c.place.Addr(c.node, portAMQP)); err != nil {
			c.socket = nil
			return wire.NotApplied(err)
		}
	}
	socket := c.socket
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	if isNewConn {
		if err := c.handshake(); err != nil {
			return wire.NotApplied(err)
		}
	}
	return f()
}

func (c *client) handshake() (err error) {
	login := &amqp.PlainAuth{Username: "guest", Password: "guest"}
	if c.conn, err = amqp.Open(c.socket, amqp.Config{SASL: []amqp.Authentication{login}, Vhost: "/", Heartbeat: heartbeatInterval, Locale: "en_US"}); err != nil {
		return err
	}
	if c.ch, err = c.conn.Channel(); err != nil {
		return err
	}
	c.returns, c.deliveredEnd = c.ch.NotifyReturn(make(chan amqp.Return, 1)), 0
	return c.ch.Confirm(false)
}

// Invoke performs one queue or stream operation, for harness.Client.
func (c *client) Invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	node := harness.NodeID(op.Node)
	if op.F == histories.Final {
		if node, _ = c.findLeader(ctx, c.dial); node == "" {
			return op, errors.New("the stream has no leader")
		}
	}
	err := c.withChannel(ctx, node, func() error {
		switch op.F {
		case histories.Enqueue, histories.Send:
			return c.publish(ctx, &op)
		case histories.Dequeue:
			return c.dequeue(ctx, &op)
		case histories.Poll, histories.Final, histories.Scan:
			return c.consume(ctx, &op)
		}
		return fmt.Errorf("%w: %w: %s", harness.ErrNotApplied, harness.ErrUnsupported, op.F)
	})
	op.Node = string(c.node)
	return op, err
}

// publish sends a persistent message, and waits for its confirm.
func (c *client) publish(ctx context.Context, op *histories.Op) error {
	if len(op.Msgs) > 0 {
		return fmt.Errorf("%w: %w: a batch", harness.ErrNotApplied, harness.ErrUnsupported)
	}
	const mandatory = true // otherwise an unroutable message is silently confirmed
	confirm, err := c.ch.PublishWithDeferredConfirm("", queueName, mandatory, false, amqp.Publishing{
		DeliveryMode: amqp.Persistent, Body: payload.Encode(op.Value, op.Bytes),
	})
	if err != nil {
		return err
	}
	acked, err := confirm.WaitContext(ctx)
	switch {
	case err != nil:
		return err
	case !acked && c.ch.IsClosed():
		return errors.New("the channel was closed before the confirm")
	case !acked:
		return errors.New("basic.nack: the message may still have been stored")
	case len(c.returns) > 0: // basic.return precedes the confirm
		return fmt.Errorf("%w: basic.return: %s", harness.ErrNotApplied, (<-c.returns).ReplyText)
	}
	return nil
}

// dequeue fetches a message with basic.get, and acknowledges it. The acknowledgment has no response,
// so the message may be redelivered.
func (c *client) dequeue(ctx context.Context, op *histories.Op) error {
	return target.Dequeue(ctx, op, func() (*target.Delivery, error) {
		m, ok, err := c.ch.Get(queueName, false)
		if err != nil || !ok {
			return nil, err
		}
		return &target.Delivery{Payload: m.Body, Redelivered: m.Redelivered, Ack: func() error { return m.Ack(false) }}, nil
	})
}

// consume reads the connected node's replica of the stream. A final read or a scan continues to the
// end offset that the node reports. A poll reports no end offset.
func (c *client) consume(ctx context.Context, op *histories.Op) error {
	limit := maxPollMessages
	var idleTimeout <-chan time.Time
	if op.F != histories.Poll {
		r, err := c.fetchReplicaState(ctx, c.dial, c.node)
		if err != nil || r.role != harness.RoleLeader && r.role != harness.RoleFollower {
			return errors.Join(fmt.Errorf("%s has no responding replica", c.node), err)
		}
		op.HW, limit = r.end, maxFinalReadMessages
		if op.From >= r.end {
			return nil
		}
	}
	start := time.Now()
	ch, deliveries, err := c.startConsumer(op.From, limit)
	if err != nil {
		return err
	}
	startLatency := time.Since(start) // extends the waits, so that a slow node does not look empty
	defer func() { go ch.Close() }()  // Close would block if the node is down
	// A poll without an offset is an availability probe, which expects a message. It has no idle
	// timeout, because an empty result from a slow node would be reported as an anomaly.
	if op.F == histories.Poll && op.From != histories.Unset {
		idleTimeout = time.After(firstMessageWait + 2*startLatency)
	}
	for len(op.Msgs) < limit {
		select {
		case <-idleTimeout:
			return nil
		case m, open := <-deliveries:
			offset, ok := m.Headers["x-stream-offset"].(int64)
			if !open || !ok {
				return errors.New("the consumer was cancelled, or received a message without an offset")
			}
			if op.F != histories.Poll && offset >= op.HW {
				return nil
			}
			if err := c.recordDelivery(op, offset); err != nil {
				return err
			}
			op.AddMessage(offset, payload.Decode(m.Body), m.Body)
			if offset+1 == op.HW {
				return nil
			}
			if op.F == histories.Poll {
				idleTimeout = time.After(nextMessageWait + startLatency/2)
			}
		}
	}
	return nil
}

// recordDelivery records the offset of a delivered message. A consumer that requests an offset
// beyond the end of the stream starts at the end (https://www.rabbitmq.com/docs/streams#consuming),
// which may have passed the requested offset by then. Such a poll fails, so that it is not reported
// as skipping messages.
func (c *client) recordDelivery(op *histories.Op, offset int64) error {
	if op.F == histories.Poll && len(op.Msgs) == 0 && offset > op.From && op.From > c.deliveredEnd {
		return fmt.Errorf("the consumer began at offset %d: offset %d may not have existed yet", offset, op.From)
	}
	c.deliveredEnd = max(c.deliveredEnd, offset+1)
	return nil
}

// startConsumer starts a consumer on its own channel, so that later reads do not receive its
// messages. A publisher confirm carries no offset, so an availability probe polls without one, and
// starts at the beginning of the stream.
func (c *client) startConsumer(from int64, limit int) (*amqp.Channel, <-chan amqp.Delivery, error) {
	ch, err := c.conn.Channel()
	if err != nil {
		return nil, nil, err
	}
	if err := ch.Qos(limit, 0, false); err != nil {
		return nil, nil, err
	}
	deliveries, err := ch.Consume(queueName, "", false, false, false, false, amqp.Table{"x-stream-offset": max(0, from)})
	return ch, deliveries, err
}
