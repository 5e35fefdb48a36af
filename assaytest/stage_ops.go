// The client ops of a script. They are recorded and checked like those of the load.

package assaytest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/log"
	"github.com/assay-project/assay/workloads/register"
)

const (
	// maxScriptValue limits a script's values, which start at 1. Those of the load are greater.
	maxScriptValue = 999_999
	// keyOffset separates a script's registers from those of the load, which start at 1.
	keyOffset = 1_000_000_000
	maxKey    = 999_999
)

// Message is a message in the log. Its Value is unique within the run. Its Offset is -1 if the
// response had none.
type Message = histories.Message

// Send sends a new message to a node, in the log workload. The client chooses the node if it is "".
//
// The error is nil if the message was acknowledged. It wraps harness.ErrNotApplied if the message was
// certainly not stored, and harness.ErrWeak if it was stored with too few copies. After any other
// error, such as a timeout, the outcome is unknown.
func (s *Stage) Send(node string) (m Message, err error) {
	s.withClient(log.Name, node, func(c *scriptClient) error {
		done, failure := s.write(c, s.newSend(c))
		m, err = Message{Offset: done.Offset, Value: done.Value}, errorOf(&done)
		return failure
	})
	return m, err
}

// Read returns the messages that a node serves to consumers now, including those of the load. The client
// chooses the node if it is "". A node may reject the read, as most followers do.
//
// A new leader may not serve its newest messages at once. [Stage.Has] waits for them.
func (s *Stage) Read(node string) (all []Message, err error) {
	s.withClient(log.Name, node, func(c *scriptClient) error {
		from, end := int64(0), int64(histories.Unset)
		for {
			done, failure := c.do(s.ctx, s.newPoll(c, from))
			if err = errorOf(&done); err != nil || failure != nil {
				all = nil
				return failure
			}
			if end == histories.Unset { // the load keeps extending the log
				end = done.HW
			}
			all = append(all, done.Msgs...)
			next := max(from, done.Start, done.Next)
			if n := len(done.Msgs); n > 0 {
				next = max(next, done.Msgs[n-1].Offset+1)
			}
			switch hasEnd := end != histories.Unset; {
			case hasEnd && next >= end, !hasEnd && next == from:
				return nil
			case next == from:
				all, err = nil, fmt.Errorf("poll: no message at offset %d, although the high watermark was %d", from, end)
				return nil
			}
			from = next
		}
	})
	return all, err
}

// Has reports whether a node's log has a message at the offset that [Stage.Send] returned. The client
// chooses the node if it is "".
//
// A new leader may hide its newest messages at first. Until the node serves the offset, Has therefore
// sends it further messages and reads again. It returns false only if another message has taken that
// offset, or an earlier one.
func (s *Stage) Has(node string, m Message) (found bool) {
	s.withClient(log.Name, node, func(c *scriptClient) error {
		if m.Offset < 0 {
			return fmt.Errorf("message %d has no offset, because its send was not acknowledged (use Read)", m.Value)
		}
		awaited := fmt.Sprintf("a read of offset %d", m.Offset)
		if node != "" {
			awaited += " on " + node
		}
		return s.director.Retry(s.ctx, awaited, func(context.Context) (err error) {
			defer c.actor.Close() // checkers expect a process to continue where its last poll ended
			if found, err = s.readOffset(c, m); !errors.Is(err, harness.ErrNotNow) {
				return err
			}
			marker, failure := s.write(c, s.newSend(c))
			isStored := marker.Type == histories.OK || marker.Type == histories.Weak
			if logEndedEarlier := isStored && marker.Offset >= 0 && marker.Offset <= m.Offset; logEndedEarlier {
				return failure
			}
			return cmp.Or(failure, err)
		})
	})
	return found
}

// readOffset reports whether m is at its offset. The error wraps harness.ErrNotNow if the node does not
// serve that offset yet.
func (s *Stage) readOffset(c *scriptClient, m Message) (bool, error) {
	done, failure := c.do(s.ctx, s.newPoll(c, m.Offset))
	switch {
	case failure != nil:
		return false, failure
	case done.Type != histories.OK:
		return false, fmt.Errorf("%w: the read failed: %s", harness.ErrNotNow, done.Err)
	case done.Start > m.Offset:
		return false, fmt.Errorf("offset %d was deleted: the log starts at %d", m.Offset, done.Start)
	case !slices.ContainsFunc(done.Msgs, func(read Message) bool { return read.Offset >= m.Offset }):
		return false, fmt.Errorf("%w: the high watermark is %d", harness.ErrNotNow, done.HW)
	}
	return slices.Contains(done.Msgs, m), nil
}

// Put writes a new value to a register through a node, in the register workload, and returns the value.
// It is positive and unique within the run. Keys are from 0 to 999,999, and the load does not use the
// script's registers. The node and the error are as for [Stage.Send].
func (s *Stage) Put(node string, key int) (value int64, err error) {
	s.withClient(register.Name, node, func(c *scriptClient) (failure error) {
		op := c.newOp(histories.Put)
		if op.Key, failure = s.registerOf(key); failure != nil {
			return failure
		}
		registers, isBuiltIn := s.director.Stage().Workload.(*register.Workload)
		if !isBuiltIn {
			return errors.New("this operation needs assay's own register workload, which reads the register at the end")
		}
		registers.AddRegister(op.Key)
		done, failure := s.write(c, op)
		value, err = done.Value, errorOf(&done)
		return failure
	})
	return value, err
}

// Get reads a register of [Stage.Put] through a node. The value is 0 if the register has none.
func (s *Stage) Get(node string, key int) (value int64, err error) {
	s.withClient(register.Name, node, func(c *scriptClient) (failure error) {
		op := c.newOp(histories.Get)
		if op.Key, failure = s.registerOf(key); failure != nil {
			return failure
		}
		done, failure := c.do(s.ctx, op)
		if err = errorOf(&done); done.Value != histories.Unset {
			value = done.Value
		}
		return failure
	})
	return value, err
}

// registerOf returns the key in the history of a script's register. It is in partition 0.
func (s *Stage) registerOf(key int) (int64, error) {
	if key < 0 || key > maxKey {
		return 0, fmt.Errorf("bad key %d (want 0 to %d)", key, maxKey)
	}
	groups := max(1, len(harness.GroupsOf(s.director.Stage().Cluster)))
	return (keyOffset + int64(key)) * int64(groups), nil
}

// write performs op with a new value.
func (s *Stage) write(c *scriptClient, op histories.Op) (done histories.Op, failure error) {
	if s.lastValue == maxScriptValue {
		return op, fmt.Errorf("a script can write at most %d values", maxScriptValue)
	}
	s.lastValue++
	op.Value = s.lastValue
	return c.do(s.ctx, op)
}

func (s *Stage) newSend(c *scriptClient) histories.Op {
	op := c.newOp(histories.Send)
	op.Topic = s.topic()
	return op
}

func (s *Stage) newPoll(c *scriptClient, from int64) histories.Op {
	op := c.newOp(histories.Poll)
	op.Topic, op.From = s.topic(), from
	return op
}

// topic returns the Op.Topic of partition 0 in the log workload.
func (s *Stage) topic() string {
	stage := s.director.Stage()
	for _, read := range slices.Concat(stage.Workload.Finals(stage.Cluster)...) {
		if read.Op.Part == 0 {
			return read.Op.Topic
		}
	}
	return ""
}

// withClient performs a step with a new client, which has no metadata or connections from before a fault.
func (s *Stage) withClient(workload, node string, perform func(*scriptClient) error) {
	s.step(func() error {
		stage := s.director.Stage()
		if name := stage.Workload.Name(); name != workload {
			return fmt.Errorf("this operation needs the %s workload, but the run has %s (set Spec.Workload)", workload, name)
		}
		if node != "" {
			if err := s.director.CheckNodes(harness.NodeID(node)); err != nil {
				return err
			}
		}
		c := &scriptClient{actor: stage.NewActor(), node: node}
		defer c.actor.Close()
		return perform(c)
	})
}

// scriptClient performs ops on one node.
type scriptClient struct {
	actor *harness.Actor
	node  string // "": the client chooses
}

func (c *scriptClient) newOp(f string) histories.Op {
	op := histories.New(histories.Invoke, 0, f)
	op.Node = c.node
	return op
}

// do performs and records an op. An error means that the op is not the one that the script asked for.
func (c *scriptClient) do(ctx context.Context, op histories.Op) (histories.Op, error) {
	done := c.actor.Do(ctx, op, harness.DefaultOpTimeout)
	if c.node != "" && done.Node != c.node {
		return done, fmt.Errorf("the %s was meant for %s, but the target's client used %s "+
			`(want a client that honours Op.Node, or pass "" as the node)`, op.F, c.node, done.Node)
	}
	return done, nil
}

// opError is the error of an op that did not complete as ok.
type opError struct {
	text string
	kind error // harness.ErrNotApplied, harness.ErrWeak, or nil if the outcome is unknown
}

func (e *opError) Error() string { return e.text }

func (e *opError) Unwrap() error { return e.kind }

// errorOf returns the error of a completed op, or nil.
func errorOf(done *histories.Op) error {
	if done.Type == histories.OK {
		return nil
	}
	kinds := map[histories.Type]error{histories.Fail: harness.ErrNotApplied, histories.Weak: harness.ErrWeak}
	return &opError{text: done.F + ": " + done.Err, kind: kinds[done.Type]}
}
