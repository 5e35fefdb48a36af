package docker

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
)

// retransmitTimeout is the extra delay of a lost message. It is Linux's minimum TCP retransmission
// timeout (TCP_RTO_MIN).
const retransmitTimeout = 200 * time.Millisecond

// link is the path between a workload client and a node. process is the client's number, not a PID.
type link struct {
	process int
	node    harness.NodeID
}

// clientShaper enforces the network rules between clients and nodes. All clients share the host's
// address, so a firewall cannot distinguish them. Instead, their connections apply the rules in
// user space.
//
// TCP retransmits dropped packets, so a network partition holds data back until it heals. If the
// connection is closed first, the data is never sent. The close itself does cross a partition.
type clientShaper struct {
	mu         sync.Mutex // guards all fields; held only briefly
	rules      map[string][]harness.Rule
	heldCounts map[string]int64 // the number of delayed or blocked messages, by fault ID
	changed    chan struct{}    // closed, and replaced, when rules change
	closed     bool
}

func newClientShaper() *clientShaper {
	return &clientShaper{rules: make(map[string][]harness.Rule), heldCounts: make(map[string]int64), changed: make(chan struct{})}
}

// addRules activates those rules of a network fault that involve a client.
func (s *clientShaper) addRules(faultID string, rules []harness.Rule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range rules {
		if r.From.Node == "" || r.To.Node == "" {
			s.rules[faultID] = append(s.rules[faultID], r)
		}
	}
	s.notifyWaiters()
}

// removeRules deactivates the rules added under faultID, and returns the number of messages that
// they delayed or blocked.
func (s *clientShaper) removeRules(faultID string) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	held := s.heldCounts[faultID]
	delete(s.rules, faultID)
	delete(s.heldCounts, faultID)
	s.notifyWaiters()
	return held
}

// close makes blocked and future operations fail with net.ErrClosed.
func (s *clientShaper) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.notifyWaiters()
}

// notifyWaiters makes blocked operations evaluate the rules again. The caller holds mu.
func (s *clientShaper) notifyWaiters() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// inFlightMessage is the delivery state of one message, which here means the data of one read or
// write. The zero value is a message that was just sent.
type inFlightMessage struct {
	counted   bool
	deliverAt time.Time // zero until the random delay has been chosen
}

// evaluateRules applies the current rules for one direction of a link to a message. If the message
// is blocked, the caller retries once changed is closed. Otherwise it is due at msg.deliverAt.
func (s *clientShaper) evaluateRules(lnk link, toNode bool, msg *inFlightMessage) (blocked bool, changed <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false, nil, net.ErrClosed
	}
	var wait time.Duration
	for faultID, rules := range s.rules {
		for _, r := range rules {
			if !ruleMatches(r, lnk, toNode) {
				continue
			}
			delay := r.DelayMin + time.Duration(rand.Int64N(int64(r.DelayMax-r.DelayMin)+1))
			if r.Loss > 0 && rand.Float64() < r.Loss {
				delay += retransmitTimeout
			}
			blocked = blocked || r.Drop
			wait += delay
			if !msg.counted && (r.Drop || delay > 0) {
				s.heldCounts[faultID]++
			}
		}
	}
	if blocked {
		msg.counted = true
	} else if msg.deliverAt.IsZero() {
		msg.counted = true
		msg.deliverAt = time.Now().Add(wait)
	}
	return blocked, s.changed, nil
}

// ruleMatches reports whether a rule applies to the given direction of a link.
func ruleMatches(r harness.Rule, lnk link, toNode bool) bool {
	client, node := r.To, r.From
	if toNode {
		client, node = r.From, r.To
	}
	matchesProcess := client.Process == lnk.process || client.Process == harness.EveryClient
	return client.Node == "" && matchesProcess && node.Node == lnk.node
}

// waitAbort holds the channels that abort the wait for a delivery. A nil channel never aborts it.
type waitAbort struct {
	closed     <-chan struct{} // the connection was closed; the wait returns net.ErrClosed
	expired    <-chan struct{}
	expiredErr error // returned when expired is closed
}

// awaitDelivery blocks until a message has crossed the link in one direction, or the wait is
// aborted.
func (s *clientShaper) awaitDelivery(lnk link, toNode bool, msg *inFlightMessage, abort waitAbort) error {
	for {
		blocked, changed, err := s.evaluateRules(lnk, toNode, msg)
		if err != nil {
			return err
		}
		var due <-chan time.Time
		if !blocked {
			wait := time.Until(msg.deliverAt)
			if wait <= 0 {
				return nil
			}
			timer := time.NewTimer(wait)
			defer timer.Stop()
			due, changed = timer.C, nil
		}
		select {
		case <-changed: // evaluate the new rules
		case <-due:
			return nil
		case <-abort.closed:
			return net.ErrClosed
		case <-abort.expired:
			return abort.expiredErr
		}
	}
}

// dial opens a connection over a link. The rules apply to both directions of the TCP handshake.
func (s *clientShaper) dial(ctx context.Context, lnk link, open func(context.Context) (net.Conn, error)) (net.Conn, error) {
	abort := waitAbort{expired: ctx.Done(), expiredErr: context.DeadlineExceeded}
	var syn, synAck inFlightMessage
	if err := s.awaitDelivery(lnk, true, &syn, abort); err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.Join(err, ctx.Err())}
	}
	inner, err := open(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.awaitDelivery(lnk, false, &synAck, abort); err != nil {
		_ = inner.Close()
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.Join(err, ctx.Err())}
	}
	return newShapedConn(inner, s, lnk), nil
}
