// Tracks the operations that the next window needs. A window is a self-contained history of the
// recent operations, which is checked while the run continues.

package live

import (
	"iter"
	"math"
	"slices"

	"github.com/assay-project/assay/histories"
)

// opPair is an invocation and its completion, which is zero while the operation is in flight.
type opPair struct{ inv, done histories.Op }

func (p *opPair) complete() bool { return p.done.Type != histories.Invalid }

// send is a tracked send of one or more messages.
type send struct {
	opPair
	values  []int64
	offsets []int64 // where each message was first acknowledged or read, or histories.Unset
	// low and high bound all offsets at which the messages were acknowledged or read.
	low, high int64

	misplaced    bool  // a message had two positions, or was read although it was rejected
	confirmed    bool  // the latest read found it intact or below the log start
	missingSince int64 // when reads first failed to find it, in ns; 0 if it is not missing
	checked      bool  // the latest window determined its outcome
	sample       bool  // it is one of partition.samples
}

// hasOffset reports whether the send is known to have been stored.
func (s *send) hasOffset() bool { return s.low <= s.high }

// recordOffset records that one of the send's messages was acknowledged or read at an offset.
func (s *send) recordOffset(m histories.Message) {
	if m.Offset == histories.Unset {
		return
	}
	first := &s.offsets[slices.Index(s.values, m.Value)]
	if *first == histories.Unset {
		*first = m.Offset
	}
	s.misplaced = s.misplaced || *first != m.Offset || s.done.Type == histories.Fail
	s.low, s.high = min(s.low, m.Offset), max(s.high, m.Offset)
}

// partition holds the tracked operations of one partition.
type partition struct {
	id      int32
	topic   string
	sends   []*send   // the recent ones, in order of invocation
	samples []*send   // a few older sends, kept to detect the loss of old data; in the same order
	polls   []*opPair // since the last window

	logStartOffset int64 // the highest that a poll has reported since the last window
	checkedEnd     int64 // the offset at which the last window's read ended
	unreadable     bool  // the last window's read failed
}

// allSends yields the samples and then the recent sends.
func (p *partition) allSends() iter.Seq[*send] {
	return slices.Values(slices.Concat(p.samples, p.sends))
}

// tracker holds the recent operations of a run. Only the goroutine that calls Monitor.Watch uses
// it.
type tracker struct {
	parts    map[int32]*partition
	byValue  map[int64]*send
	inFlight map[int]*opPair // by client
	// minValue and maxValue bound the values of all sends, including those that are no longer
	// tracked.
	minValue, maxValue int64
	resumedEnds        []int64        // by partition: the log end offset when assay was restarted
	forgotten          map[int64]bool // the sends discarded after the current window, by their first value

	runNotes       []histories.Op // notes that apply to the whole run
	events         []histories.Op // recent faults, notes and observations
	opsSinceWindow int
}

func newTracker() tracker {
	return tracker{
		parts: make(map[int32]*partition), byValue: make(map[int64]*send), inFlight: make(map[int]*opPair),
		minValue: math.MaxInt64, maxValue: -1, forgotten: make(map[int64]bool),
	}
}

func (t *tracker) add(op *histories.Op) {
	if op.Process == histories.NemesisProcess {
		t.addEvent(op)
		return
	}
	p := t.parts[op.Part]
	if p == nil {
		p = &partition{id: op.Part, topic: op.Topic}
		if int(p.id) < len(t.resumedEnds) {
			p.checkedEnd = t.resumedEnds[p.id]
		}
		t.parts[op.Part] = p
	}
	if op.Type == histories.Invoke {
		t.addInvocation(p, op)
		return
	}
	o := t.inFlight[op.Process]
	delete(t.inFlight, op.Process)
	o.done = *op
	msgs := op.Msgs
	if op.F == histories.Poll {
		p.polls, p.logStartOffset = append(p.polls, o), max(p.logStartOffset, op.Start)
	} else if len(msgs) == 0 {
		msgs = []histories.Message{{Offset: op.Offset, Value: op.Value}}
	}
	t.recordOffsets(p, msgs)
}

// recordOffsets notes that messages were acknowledged or read in a partition.
func (t *tracker) recordOffsets(p *partition, msgs []histories.Message) {
	for _, m := range msgs {
		if s := t.byValue[m.Value]; s != nil && s.inv.Part == p.id {
			s.recordOffset(m)
		} else if s != nil {
			s.misplaced = true
		}
	}
}

func (t *tracker) addInvocation(p *partition, op *histories.Op) {
	t.opsSinceWindow++
	if op.F != histories.Send {
		t.inFlight[op.Process] = &opPair{inv: *op}
		return
	}
	s := &send{opPair: opPair{inv: *op}, values: op.Sent(), low: math.MaxInt64, high: -1}
	s.offsets = slices.Repeat([]int64{histories.Unset}, len(s.values))
	for _, v := range s.values {
		t.byValue[v], t.minValue, t.maxValue = s, min(t.minValue, v), max(t.maxValue, v)
	}
	t.inFlight[op.Process], p.sends = &s.opPair, append(p.sends, s)
}

func (t *tracker) forget(s *send) {
	t.forgotten[s.values[0]] = true
	for _, v := range s.values {
		delete(t.byValue, v)
	}
}
