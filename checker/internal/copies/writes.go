package copies

import (
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// write is one value that clients tried to store. Its times are in ns.
type write struct {
	value, offset int64
	part          int32
	// sent and invoke are the time and the op index of its first attempt. A retry may be acknowledged
	// without any I/O.
	sent, invoke   int64
	ack, firstRead response
}

// response is the completion of an operation. The zero value means that there was none.
type response struct {
	at, op int64
	node   string // empty if it is unknown
}

func (r response) happened() bool { return r.op > 0 }

func responseOf(done *histories.Op) response { return response{done.Time, done.Index, done.Node} }

// writeIndex collects the writes of a history.
type writeIndex struct {
	all     []write
	byValue recorded.Grid[int32] // the index in all, plus one
}

// collectWrites returns the writes to logs, queues and registers.
func collectWrites(run *recorded.Run) []write {
	// Growing the slice would take several times its size. The extra slot is for histories.Unset.
	count := len(run.Sends) + run.Invoked(histories.Enqueue) + run.Invoked(histories.Put) +
		run.Invoked(histories.Tombstone) + run.Invoked(histories.CAS)
	index := writeIndex{all: make([]write, 0, count+1)}
	for invoke, done := range run.Walk() {
		switch invoke.F {
		case histories.Send, histories.Enqueue, histories.Put, histories.Tombstone, histories.CAS:
			index.addAttempts(invoke, done)
		case histories.Poll, histories.Get, histories.Dequeue:
			index.addRead(invoke, done)
		}
	}
	isPhantom := func(w write) bool { return w.sent == histories.Never || w.value < 0 }
	return slices.DeleteFunc(index.all, isPhantom)
}

// at returns the write of a value. A read can complete before the write does.
func (x *writeIndex) at(value int64) *write {
	slot := x.byValue.At(value)
	if *slot == 0 {
		x.all = append(x.all, write{value: value, offset: histories.Unset, sent: histories.Never})
		*slot = int32(len(x.all))
	}
	return &x.all[*slot-1]
}

func (x *writeIndex) addAttempts(invoke, done *histories.Op) {
	isFullAck := done != nil && done.Type == histories.OK && (done.Acks == "" || done.Acks == histories.AcksAll)
	op := invoke
	if isFullAck {
		op = done
	}
	messages := op.Msgs
	if len(messages) == 0 {
		messages = []histories.Message{{Value: invoke.Value, Offset: op.Offset}}
	}
	for _, m := range messages {
		w := x.at(m.Value)
		if invoke.Time < w.sent {
			w.sent, w.invoke, w.part = invoke.Time, invoke.Index, op.Part
		}
		if isFullAck && !w.ack.happened() {
			w.ack, w.offset, w.part = responseOf(done), m.Offset, done.Part
		}
	}
}

func (x *writeIndex) addRead(invoke, done *histories.Op) {
	if done == nil || done.Type != histories.OK {
		return
	}
	messages := done.Msgs
	if invoke.F != histories.Poll {
		messages = []histories.Message{{Value: done.Value, Offset: histories.Unset}}
	}
	for _, m := range messages {
		w := x.at(m.Value)
		if !w.firstRead.happened() {
			w.firstRead = responseOf(done)
		}
		if w.offset == histories.Unset {
			w.offset = m.Offset
		}
	}
}
