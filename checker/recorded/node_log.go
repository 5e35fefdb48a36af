package recorded

import (
	"io"
	"iter"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/rows"
)

// NodeLog holds the events that nodes record about themselves, such as appends, flushes and
// elections. They are either plain structs, or packed into rows of integers to save memory. A nil
// NodeLog is empty.
type NodeLog struct {
	plain  []histories.NodeEvent
	packed rows.Table
	kinds  []histories.NodeEventKind // of the packed events
}

// ReadNodeLog reads and packs a file of node events.
func ReadNodeLog(r io.Reader) (*NodeLog, error) {
	l := &NodeLog{}
	if err := histories.ReadEachNodeEvent(r, l.add); err != nil {
		return nil, err
	}
	l.packed.Seal()
	return l, nil
}

// NodeLog returns the events of the nodes; nil without event logs.
func (v *Run) NodeLog() *NodeLog {
	return v.log
}

// CompleteNodeLog is like NodeLog, but returns nil for a real-time log. Use it wherever the absence
// of an event counts as evidence.
func (v *Run) CompleteNodeLog() *NodeLog {
	if log := v.NodeLog(); !log.RealTime() {
		return log
	}
	return nil
}

// WithNodeLog returns a copy of the run with the given node events.
func (v *Run) WithNodeLog(l *NodeLog) *Run {
	clone := *v
	clone.log = l
	return &clone
}

// Len returns the number of events.
func (l *NodeLog) Len() int {
	if l == nil {
		return 0
	}
	return len(l.plain) + len(l.kinds)
}

// RealTime reports whether the log was recorded outside the simulation, so that a node's process
// may have emitted further events after its last one in the log. See histories.NodeEvent.RealTime.
// The first event decides.
func (l *NodeLog) RealTime() bool {
	return l.Len() > 0 && l.At(0, new(histories.NodeEvent)).RealTime
}

// ClockError returns the most by which the time of an event can differ from the history's clock, in
// ns. It matters only when events are compared with the history, not with each other. The first
// event decides.
func (l *NodeLog) ClockError() int64 {
	if l.Len() == 0 {
		return 0
	}
	return l.At(0, new(histories.NodeEvent)).ClockError
}

// All iterates over the events of the given kinds, or over all events if no kind is given, with
// their positions. Each event is valid only until the next iteration.
func (l *NodeLog) All(kinds ...histories.NodeEventKind) iter.Seq2[int, *histories.NodeEvent] {
	var wanted [256]bool
	for _, k := range kinds {
		wanted[k] = true
	}
	return func(yield func(int, *histories.NodeEvent) bool) {
		at := l.Cursor()
		for i := range l.Len() {
			if len(kinds) > 0 && (l.plain == nil && !wanted[l.kinds[i]] || l.plain != nil && !wanted[l.plain[i].Kind]) {
				continue
			}
			if !yield(i, at(i)) {
				return
			}
		}
	}
}

func (l *NodeLog) add(e *histories.NodeEvent) {
	t, flags := &l.packed, int64(0)
	for i, set := range [...]bool{e.Leading, e.Joining, e.Late, e.Alone, e.RealTime} {
		if set {
			flags |= 1 << i
		}
	}
	t.Add(&rows.Row{
		e.Time, t.Intern(e.Node), flags, int64(e.Group), e.Epoch, e.From, e.End, int64(e.Chain), e.Leader, e.Vote,
		t.Intern(e.Voters), e.Version, e.Unclean, int64(e.Topic), int64(e.Part), e.Offset, e.Last,
		e.Producer, e.Generation, e.Sequence, int64(e.Makes), int64(e.Deletes), t.Intern(e.Name), e.ClockError,
		t.Intern(e.Contents),
	})
	l.kinds = append(l.kinds, e.Kind)
}

// At returns the event at a position. A packed one is unpacked into buf.
func (l *NodeLog) At(i int, buf *histories.NodeEvent) *histories.NodeEvent {
	return l.unpack(i, buf, new(rows.Cache))
}

// Cursor returns a faster At for positions near each other. An event is valid until the next call.
func (l *NodeLog) Cursor() func(int) *histories.NodeEvent {
	buf, cache := new(histories.NodeEvent), new(rows.Cache)
	return func(i int) *histories.NodeEvent { return l.unpack(i, buf, cache) }
}

func (l *NodeLog) unpack(i int, e *histories.NodeEvent, cache *rows.Cache) *histories.NodeEvent {
	if l.plain != nil {
		return &l.plain[i]
	}
	var r rows.Row
	t := &l.packed
	t.Get(i, &r, cache)
	e.Time, e.Node, e.Kind = r[0], t.Text(r[1]), l.kinds[i]
	e.Leading, e.Joining, e.Late, e.Alone = r[2]&1 != 0, r[2]&2 != 0, r[2]&4 != 0, r[2]&8 != 0
	e.Group, e.Epoch, e.From, e.End, e.Chain, e.Leader, e.Vote = int32(r[3]), r[4], r[5], r[6], uint64(r[7]), r[8], r[9]
	e.Voters, e.Version, e.Unclean, e.Topic, e.Part, e.Offset, e.Last = t.Text(r[10]), r[11], r[12], uint64(r[13]), int32(r[14]), r[15], r[16]
	e.Producer, e.Generation, e.Sequence, e.Makes, e.Deletes, e.Name = r[17], r[18], r[19], uint64(r[20]), uint64(r[21]), t.Text(r[22])
	e.RealTime, e.ClockError, e.Contents = r[2]&16 != 0, r[23], t.Text(r[24])
	return e
}
