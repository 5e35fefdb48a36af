// Package histtest builds small histories for tests. Each call adds one op, a millisecond after the
// one before; At moves the clock:
//
//	h := histtest.New()
//	h.Send(1, 0, 100).OK(0)   // process 1 sends value 100 to partition 0; it gets offset 0
//	open := h.Send(2, 0, 101) // invoked here,
//	h.Poll(3, 0, 0).OK(1, histtest.Msgs(0, 100)...)
//	open.OK(1)                // completed here
//	h.Final(9, 0, 0).OK(2, histtest.Msgs(0, 100, 101)...)
//
// It is for tests only: it panics if the ops are not a valid history.
package histtest

import (
	"time"

	"github.com/assay-project/assay/histories"
)

// Builder collects the ops of a history. It is not safe for concurrent use.
type Builder struct {
	ops histories.History
	now time.Duration
}

// New returns an empty Builder.
func New() *Builder { return &Builder{} }

// History returns the history. It panics if that is not valid, which is a mistake in the test.
func (b *Builder) History() histories.History {
	if err := histories.Validate(b.ops); err != nil {
		panic(err)
	}
	return b.ops
}

// At moves the clock forward to t after the start. The next op happens then.
func (b *Builder) At(t time.Duration) *Builder {
	b.now = max(b.now, t-time.Millisecond)
	return b
}

func (b *Builder) add(op histories.Op) {
	b.now += time.Millisecond
	op.Index, op.Time = int64(len(b.ops)), int64(b.now)
	b.ops = append(b.ops, op)
}

// Pending is an invocation. Complete it with OK, Weak, Fail, Info or Done, or leave it open.
type Pending struct {
	b           *Builder
	op          histories.Op
	invokeIndex int // index of the invocation in b.ops
}

func (b *Builder) invoke(process int, f string, part int32, set func(*histories.Op)) *Pending {
	op := histories.New(histories.Invoke, process, f)
	op.Part = part
	set(&op)
	b.add(op)
	return &Pending{b: b, op: op, invokeIndex: len(b.ops) - 1}
}

// Send invokes a send of one value.
func (b *Builder) Send(process int, part int32, value int64) *Pending {
	return b.invoke(process, histories.Send, part, func(op *histories.Op) { op.Value = value })
}

// Batch invokes a send of several values.
func (b *Builder) Batch(process int, part int32, values ...int64) *Pending {
	return b.invoke(process, histories.Send, part, func(op *histories.Op) {
		for _, v := range values {
			op.Msgs = append(op.Msgs, histories.Message{Offset: histories.Unset, Value: v})
		}
	})
}

// Poll invokes a poll from an offset.
func (b *Builder) Poll(process int, part int32, from int64) *Pending {
	return b.invoke(process, histories.Poll, part, func(op *histories.Op) { op.From = from })
}

// Final invokes one fetch of a final read, which consumes a partition after the faults.
func (b *Builder) Final(process int, part int32, from int64) *Pending {
	return b.invoke(process, histories.Final, part, func(op *histories.Op) { op.From = from })
}

// Scan invokes one fetch of a scan, which reads the log of one node's replica directly.
func (b *Builder) Scan(process int, node string, part int32, from int64) *Pending {
	return b.invoke(process, histories.Scan, part, func(op *histories.Op) { op.Node, op.From = node, from })
}

// List invokes an offset lookup for a timestamp, histories.Latest or histories.Earliest. OK
// completes it with the offset.
func (b *Builder) List(process int, part int32, stamp int64) *Pending {
	return b.invoke(process, histories.List, part, func(op *histories.Op) { op.Stamp = stamp })
}

// Create invokes the creation of a topic with n partitions. The first one is part.
func (b *Builder) Create(process int, topic string, part int32, n int64) *Pending {
	return b.invoke(process, histories.Create, part, func(op *histories.Op) { op.Topic, op.Value = topic, n })
}

// Delete invokes the deletion of a topic.
func (b *Builder) Delete(process int, topic string, part int32, n int64) *Pending {
	return b.invoke(process, histories.Delete, part, func(op *histories.Op) { op.Topic, op.Value = topic, n })
}

// Enqueue invokes an enqueue. Done completes it.
func (b *Builder) Enqueue(process int, value int64) *Pending {
	return b.invoke(process, histories.Enqueue, 0, func(op *histories.Op) { op.Value = value })
}

// Dequeue invokes a dequeue. Got completes it.
func (b *Builder) Dequeue(process int) *Pending {
	return b.invoke(process, histories.Dequeue, 0, func(*histories.Op) {})
}

// Get invokes a read of a register. Got completes it.
func (b *Builder) Get(process int, key int64) *Pending {
	return b.invoke(process, histories.Get, 0, func(op *histories.Op) { op.Key = key })
}

// GetLocal invokes a read of one replica's copy of a register. Got completes it.
func (b *Builder) GetLocal(process int, node string, key int64) *Pending {
	return b.invoke(process, histories.GetLocal, 0, func(op *histories.Op) { op.Node, op.Key = node, key })
}

// Put invokes a write of a register. Done completes it.
func (b *Builder) Put(process int, key, value int64) *Pending {
	return b.invoke(process, histories.Put, 0, func(op *histories.Op) { op.Key, op.Value = key, value })
}

// CAS invokes a compare-and-set of a register. Done completes it.
func (b *Builder) CAS(process int, key, from, value int64) *Pending {
	return b.invoke(process, histories.CAS, 0, func(op *histories.Op) { op.Key, op.From, op.Value = key, from, value })
}

// Got completes a dequeue or a get with a value, or with histories.Unset.
func (p *Pending) Got(value int64) {
	p.op.Value = value
	p.Done()
}

// By sets the producer and the sequence number of a send.
func (p *Pending) By(producer int, seq int64) *Pending {
	p.op.Producer, p.op.Seq = producer, seq
	p.b.ops[p.invokeIndex].Producer = producer
	return p
}

// Of sets the key of a send, and the message's position among the messages of that key.
func (p *Pending) Of(key, nth int64) *Pending {
	p.op.Key, p.op.Nth = key, nth
	p.b.ops[p.invokeIndex].Key, p.b.ops[p.invokeIndex].Nth = key, nth
	return p
}

// Stamped sets the timestamp of a send.
func (p *Pending) Stamped(ms int64) *Pending {
	p.op.Stamp = ms
	return p
}

// From sets the log start offset, for a read that requested an earlier offset.
func (p *Pending) From(start int64) *Pending {
	p.op.Start = start
	return p
}

// Done completes an op that returns nothing.
func (p *Pending) Done() { p.complete(histories.OK, histories.Unset, nil, "") }

// On sets the node that serves the op.
func (p *Pending) On(node string) *Pending {
	p.op.Node = node
	return p
}

// OK completes an op successfully. For a send, offset is that of its first value. For a read,
// offset is the high watermark, and msgs are the messages read.
func (p *Pending) OK(offset int64, msgs ...histories.Message) {
	p.complete(histories.OK, offset, msgs, "")
}

// Weak completes a send that is stored, but under-replicated or not flushed.
func (p *Pending) Weak(offset int64) { p.complete(histories.Weak, offset, nil, "copies 1 of 2") }

// Fail completes an operation that definitely did not take effect.
func (p *Pending) Fail() { p.complete(histories.Fail, histories.Unset, nil, "refused") }

// Mismatch completes a compare-and-set that found another value than the expected one.
func (p *Pending) Mismatch() {
	p.op.Code = histories.CodeMismatch
	p.complete(histories.Fail, histories.Unset, nil, "mismatch")
}

// Info completes an operation with an unknown outcome. Its process (logical client) must not be
// used again.
func (p *Pending) Info() { p.complete(histories.Info, histories.Unset, nil, "timed out") }

func (p *Pending) complete(t histories.Type, offset int64, msgs []histories.Message, errText string) {
	op := p.op
	op.Type, op.Err = t, errText
	switch {
	case op.F == histories.List, op.F == histories.Committed:
		op.Offset = offset
	case op.F != histories.Send:
		op.HW, op.Msgs = offset, msgs
	case op.Msgs != nil:
		op.Msgs = append([]histories.Message(nil), op.Msgs...)
		for i := range op.Msgs {
			if offset != histories.Unset {
				op.Msgs[i].Offset = offset + int64(i)
			}
		}
	default:
		op.Offset = offset
	}
	p.b.add(op)
}

// Acked completes a batch with an offset per value.
func (p *Pending) Acked(msgs ...histories.Message) {
	op := p.op
	op.Type, op.Msgs = histories.OK, msgs
	p.b.add(op)
}

// Msgs returns values at consecutive offsets.
func Msgs(from int64, values ...int64) []histories.Message {
	msgs := []histories.Message{}
	for i, v := range values {
		msgs = append(msgs, histories.Message{Offset: from + int64(i), Value: v})
	}
	return msgs
}

// Whole adds a complete final read of a partition, in one chunk, by a dedicated process.
func (b *Builder) Whole(part int32, values ...int64) {
	b.Final(9000+int(part), part, 0).OK(int64(len(values)), Msgs(0, values...)...)
}

// Replica adds a complete scan of one replica of a partition, in one chunk.
func (b *Builder) Replica(node string, part int32, values ...int64) {
	b.Scan(9500+int(part), node, part, 0).OK(int64(len(values)), Msgs(0, values...)...)
}

// Inject adds a fault.
func (b *Builder) Inject(fault, nodes string) { b.addNemesisOp(histories.Inject, fault, nodes, "seen") }

// Heal ends a fault.
func (b *Builder) Heal(fault, nodes string) { b.addNemesisOp(histories.Heal, fault, nodes, "") }

func (b *Builder) addNemesisOp(f, fault, nodes, effect string) {
	op := histories.New(histories.Info, histories.NemesisProcess, f)
	op.Fault, op.Node, op.Effect = fault, nodes, effect
	b.add(op)
}

// Did adds a nemesis or harness op, such as the result of histories.NewInject.
func (b *Builder) Did(op histories.Op) { b.add(op) }

// Leader notes that a node leads a partition.
func (b *Builder) Leader(part int32, node string) {
	op := histories.New(histories.Info, histories.NemesisProcess, histories.Note)
	op.Fault, op.Node, op.Part = "leader", node, part
	b.add(op)
}

// Recovered adds a recovery note. A nonempty errText means that the recovery failed.
func (b *Builder) Recovered(errText string) {
	op := histories.New(histories.Info, histories.NemesisProcess, histories.Note)
	op.Fault, op.Err = "recovery", errText
	b.add(op)
}

// ClosingCrash ends the load, and adds a closing crash of the nodes with its heal.
func (b *Builder) ClosingCrash(nodes ...string) {
	const injection = 1_000_001
	b.add(histories.NewLoadNote(histories.Load{}))
	b.add(histories.NewInject("kill", histories.Event{Strike: injection, Episode: 1, Traits: histories.Crashes}, nodes...))
	b.add(histories.NewHeal("kill", injection, nodes...))
}

// Len returns the number of ops so far.
func (b *Builder) Len() int { return len(b.ops) }
