package replay

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Trace is the result of replaying all node events. Besides the final State, it records when each
// replica stored and lost its copy of each entry. It costs about 80 bytes per copy, so build it
// only to explain an anomaly.
type Trace struct {
	*State
	Partitions   Partitions
	TopicChanges []*Entry // the first entry that creates each topic, and all that delete one, by time
	// RealTime means that the event log may lack events: see Past.Gaps. ClockError is how far its
	// times may be from the history's.
	RealTime   bool
	ClockError int64

	newest map[*Group][]*Copy // by entry ID
	pasts  map[*Replica]*Past
}

// Past is the history of a replica. Each list is in chronological order.
type Past struct {
	Starts      []int64       // times at which the log was opened
	Assignments []*Assignment // all assignments that it received
	Gaps        []Gap         // only in a real-time event log

	acks    []ack
	live    []*Copy // its current copies, in log order
	flushed int     // how many of them are durable
}

// ack is the acknowledgement of the batch that begins at an offset.
type ack struct {
	time, offset int64
	partition    LogID
}

// TraceOf replays the event log of a run. It returns nil if there is none.
func TraceOf(run *recorded.Run) *Trace {
	log := run.NodeLog()
	if log.Len() == 0 {
		return nil
	}
	t := &Trace{State: New(Contents), newest: make(map[*Group][]*Copy), pasts: make(map[*Replica]*Past)}
	t.RealTime, t.ClockError = log.RealTime(), log.ClockError()
	for r, e := range t.Walk(EventsOf(log)) {
		t.track(r, e)
		if t.RealTime {
			t.trackGaps(r, e)
		}
	}
	t.Partitions, t.TopicChanges = PartitionsOf(run, t.Topics), t.topicChanges()
	return t
}

func (t *Trace) track(r *Replica, e *histories.NodeEvent) {
	switch e.Kind {
	case histories.NodeOpened:
		t.Past(r).Starts = append(t.Past(r).Starts, e.Time)
		t.trackCopies(r, e)
	case histories.NodeAppended, histories.NodeFlushed, histories.NodeCut, histories.NodeRemoved, histories.NodeBegun:
		t.trackCopies(r, e)
	case histories.NodeAssigned:
		t.Past(r).Assignments = append(t.Past(r).Assignments, r.Assignment)
	case histories.NodeAcknowledged:
		past := t.Past(r)
		if e.End == 0 { // otherwise it acknowledges a topic change
			past.acks = append(past.acks, ack{e.Time, e.Offset, LogID{e.Topic, e.Part}})
		}
	}
}

func (t *Trace) topicChanges() (all []*Entry) {
	for _, g := range t.Groups {
		for x := range g.Entries {
			if x.Deletes != 0 || x.Creates != 0 && x.Time == t.Topics.ByID(x.Creates).Created {
				all = append(all, x)
			}
		}
	}
	slices.SortStableFunc(all, compareByAge)
	return all
}

func compareByAge(x, y *Entry) int {
	return cmp.Or(cmp.Compare(x.Time, y.Time), cmp.Compare(x.ID(), y.ID()))
}

// Past returns the history of a replica. The history is empty if r is nil.
func (t *Trace) Past(r *Replica) *Past {
	past := t.pasts[r]
	if past == nil {
		past = new(Past)
		t.pasts[r] = past
	}
	return past
}

// Batches returns all batches that ever contained an offset of a history's partition, oldest first.
func (t *Trace) Batches(part int32, offset int64) (all []*Entry) {
	for _, g := range t.Groups {
		for id := range g.batches {
			if t.Partitions.Matches(part, id) {
				all = slices.AppendSeq(all, g.BatchesWith(id.Topic, id.Part, offset))
			}
		}
	}
	slices.SortStableFunc(all, compareByAge)
	return all
}

// Response is a node's statement to a client that a message is at an offset. Event logs have no
// message values, so only a response can link a message to an entry.
type Response struct {
	Node     string
	Part     int32 // as numbered in the history
	Offset   int64
	From, To int64 // times of the request and the response
	Sent     int64 // time at which the message was first sent
	Read     bool  // the node returned the message to a reader; otherwise it acknowledged the send
}

// AckOf returns the response to a send that has an offset.
func AckOf(s *recorded.Send) Response {
	return Response{Node: s.Node, Part: s.Part, Offset: s.Offset, From: s.Call, To: s.Return, Sent: s.Call}
}

// allowForClockError widens the times of a response, so that they can be compared with events.
func (t *Trace) allowForClockError(r Response) Response {
	r.Sent, r.From = r.Sent-t.ClockError, r.From-t.ClockError
	r.To = max(r.To, r.To+t.ClockError) // it may be histories.Never
	return r
}

// EntryOf returns the batch that a response refers to, or nil if the node had none that fits.
func (t *Trace) EntryOf(r Response) (found *Entry) {
	r = t.allowForClockError(r)
	for _, x := range t.Batches(r.Part, r.Offset) {
		switch c := t.CopyOn(r.Node, x, r.To); {
		case c == nil || x.Time < r.Sent:
		case r.Read:
			if c.During(r.From, r.To) {
				found = x
			}
		case found == nil || x.Writer.Node == r.Node: // a deposed leader may have fetched another batch since
			found = x
		}
	}
	return found
}

// AckTime returns when, between request and response, the node last logged an acknowledgement of
// the partition's batch that begins at an offset.
func (t *Trace) AckTime(r Response, firstOffset int64) (at int64, logged bool) {
	r = t.allowForClockError(r)
	for replica, past := range t.pasts {
		if replica == nil || replica.Node != r.Node {
			continue
		}
		for _, a := range intervals.Within(past.acks, intervals.Between(r.From, r.To), func(a ack) int64 { return a.time }) {
			if a.offset == firstOffset && t.Partitions.Matches(r.Part, a.partition) {
				at, logged = max(at, a.time), true
			}
		}
	}
	return at, logged
}
