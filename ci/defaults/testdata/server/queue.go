package main

// With -queue, a single node is a broker that pushes messages to its consumers. Publishes and removals
// are entries of its log. Only its memory knows which messages are in flight.

import (
	"encoding/json"
	"maps"
	"math"
	"net"
	"slices"
	"time"
)

const (
	prefetch       = 4 // the unacknowledged deliveries of one consumer
	lengthLimit    = 1000
	redeliveryTime = 15 * time.Second // of -slow-redelivery
	stallTime      = 30 * time.Second
)

type message struct {
	ID      int // the index of its entry
	Payload string
}

// frame is what the broker sends: a delivery, or else the response to a request.
type frame struct {
	Delivery *message `json:",omitempty"`
	Error    string   `json:",omitempty"`
	Confirms bool     `json:",omitempty"` // after a subscription: each ack gets a response
}

// broker delivers the messages in its node's store. The node's mutex guards its fields.
type broker struct {
	*node
	consumers    []*consumer
	delivered    map[int]bool // the messages that are in flight or acknowledged, by ID
	deliveries   int
	hadConsumer  bool
	hasRecovered bool
	stalledUntil time.Time
}

// consumer is a client's connection, whether or not it has subscribed.
type consumer struct {
	conn     net.Conn
	held     map[int]message // its unacknowledged deliveries, by ID
	isClosed bool
}

func (c *consumer) send(f frame) { _ = json.NewEncoder(c.conn).Encode(f) } // the next read fails too

// serveConn answers the requests of one connection until it fails.
func (b *broker) serveConn(conn net.Conn) {
	c := &consumer{conn: conn, held: map[int]message{}}
	defer b.disconnect(c)
	for in := json.NewDecoder(conn); ; {
		var request command
		if in.Decode(&request) != nil {
			return
		}
		b.mu.Lock()
		result := b.handle(c, request)
		b.mu.Unlock()
		isSilent := *silent || *silentHang || *silentLoss
		if hasNoResponse := request.Op == opRemove && *unconfirmedAcks || request.Op == opSubscribe && isSilent; !hasNoResponse {
			c.send(frame{Error: result.Error, Confirms: !*unconfirmedAcks})
		}
	}
}

func (b *broker) handle(c *consumer, request command) response {
	if !b.awaitOwnCommit() {
		return response{Error: errRejected}
	}
	if !b.hasRecovered {
		b.hasRecovered = true
		b.recoverQueue()
	}
	switch request.Op {
	case opPublish:
		return b.publish(request.Value)
	case opSubscribe:
		b.subscribe(c)
		return response{}
	}
	delete(c.held, request.ID)
	if *unconfirmedAcks || *earlyConfirms {
		b.propose(request)
		return response{}
	}
	return b.write(request)
}

func (b *broker) publish(payload string) response {
	isFull, isOffline := len(b.store.queue) >= lengthLimit, b.hadConsumer && len(b.consumers) == 0
	switch {
	case (*rejectsAtLimit || *recoversShuffled) && isFull:
		return response{Error: errRejected}
	case *dropsAtLimit && isFull, *dropsOffline && isOffline:
		return response{}
	}
	return b.write(command{Op: opPublish, ID: b.lastIndex() + 1, Value: payload})
}

func (b *broker) subscribe(c *consumer) {
	for *displaces && len(b.consumers) > 0 {
		_ = b.consumers[0].conn.Close()
		b.changed.Wait() // until its deliveries are back in the queue
	}
	b.consumers, b.hadConsumer = append(b.consumers, c), true
	go b.push(c)
}

// push sends messages to a consumer until it is closed. It locks mu.
func (b *broker) push(c *consumer) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for !c.isClosed {
		m, exists := b.next()
		isBusy := len(c.held) >= prefetch || *holdsForDead && len(c.held) > 0
		if !exists || isBusy || time.Now().Before(b.stalledUntil) {
			b.changed.Wait()
			continue
		}
		c.held[m.ID], b.delivered[m.ID] = m, true
		if *removesOnDelivery {
			b.propose(command{Op: opRemove, ID: m.ID})
		}
		if b.deliveries++; *stallsDelivery && b.deliveries == 50 {
			b.stalledUntil = time.Now().Add(stallTime)
		}
		b.mu.Unlock()
		c.send(frame{Delivery: &m})
		b.mu.Lock()
	}
}

// next returns the message that is to be delivered next.
func (b *broker) next() (m message, exists bool) {
	order := slices.All(b.store.queue)
	if *lifo {
		order = slices.Backward(b.store.queue)
	}
	for _, m := range order {
		if !b.delivered[m.ID] {
			return m, true
		}
	}
	return m, false
}

// disconnect closes a connection, and returns its deliveries to the queue. It locks mu.
func (b *broker) disconnect(c *consumer) {
	_ = c.conn.Close()
	b.mu.Lock()
	defer b.mu.Unlock()
	c.isClosed = true
	b.consumers = slices.DeleteFunc(b.consumers, func(other *consumer) bool { return other == c })
	if *slowRedelivery {
		b.await(redeliveryTime, func() bool { return len(c.held) == 0 })
	}
	for id, m := range c.held {
		switch {
		case *removesOnDelivery:
			b.propose(command{Op: opPublish, ID: b.lastIndex() + 1, Value: m.Payload})
		case *neverRequeues:
			b.propose(command{Op: opRemove, ID: id})
		case *holdsForDead:
		case *requeuesAtTail:
			b.store.queue = append(slices.DeleteFunc(b.store.queue, func(other message) bool { return other == m }), m)
			delete(b.delivered, id)
		default:
			delete(b.delivered, id)
		}
	}
	b.changed.Broadcast()
}

// recoverQueue applies the bugs of recovery to the whole queue.
func (b *broker) recoverQueue() {
	switch queue, n := b.store.queue, len(b.store.queue); {
	case *recoversReversed:
		slices.Reverse(queue)
	case *recoversShuffled:
		byID := map[int]message{}
		for _, m := range queue {
			byID[m.ID] = m
		}
		b.store.queue = slices.Collect(maps.Values(byID))
	case *recoversTail && n >= 100: // concurrent sends have no order, so each part must outnumber the clients
		b.store.queue = slices.Concat(queue[:n-100], queue[n-50:], queue[n-100:n-50])
	case *silentHang && n >= lengthLimit:
		b.stalledUntil = time.Now().Add(time.Hour)
	case *silentLoss:
		b.store.queue = nil
	}
}

// recoverMessage applies the bugs of recovery to a command from the log.
func recoverMessage(c command) command {
	switch {
	case *truncatesLarge && len(c.Value) > pageSize:
		c.Value = c.Value[:pageSize]
	case *losesLarge && len(c.Value) > math.MaxInt16:
		return command{}
	}
	return c
}
