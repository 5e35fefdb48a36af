// This file answers how long a queue may still have had a message that it never delivered. A queue
// has no offsets, so only the deliveries of later messages show that.

package records

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// EnqueueOf returns the acknowledged enqueue of a lost message, or nil for any other anomaly. Its
// offset is UnknownPosition.
func (ix *Index) EnqueueOf(a *checker.Anomaly) *recorded.Send {
	if a.Class != checker.LostWrite || len(a.Values) == 0 {
		return nil
	}
	enqueue := ix.Run.Queue().Enqueue(a.Values[0])
	if enqueue == nil || enqueue.Type != histories.OK {
		return nil
	}
	s := *enqueue
	s.Offset = UnknownPosition
	return &s
}

// deliveredMessage is a message that a queue has delivered.
type deliveredMessage struct {
	sentAt int64
	first  *recorded.Dequeue // the first delivery of this message or of one that was sent after it
}

// deliveryOrder indexes the order in which a queue delivered its messages.
type deliveryOrder struct {
	byWriter map[string][]deliveredMessage // in order of sentAt; the key "" has those of all nodes
	patience int64                         // see OvertakingTolerance
	reorders bool                          // see Reorders
	inDoubt  []*recorded.Dequeue
}

func (ix *Index) deliveryOrder() *deliveryOrder {
	if ix.deliveries != nil {
		return ix.deliveries
	}
	q := ix.Run.Queue()
	x := &deliveryOrder{byWriter: make(map[string][]deliveredMessage), patience: evidence.InjectionDelay}
	for i := range q.Enqueues {
		s := &q.Enqueues[i]
		if first := q.FirstDelivery(s.Value); first != nil && s.Type == histories.OK {
			for _, writer := range slices.Compact([]string{"", s.Node}) {
				x.byWriter[writer] = append(x.byWriter[writer], deliveredMessage{s.Call, first})
			}
		}
	}
	for _, list := range x.byWriter {
		sort.Slice(list, func(i, j int) bool { return list[i].sentAt < list[j].sentAt })
		for i := len(list) - 2; i >= 0; i-- {
			if list[i+1].first.Return < list[i].first.Return {
				list[i].first = list[i+1].first
			}
		}
	}
	ix.deliveries = x
	for i := range q.Enqueues {
		s := &q.Enqueues[i]
		own, other := q.FirstDelivery(s.Value), ix.Overtaking(s)
		if own == nil || other == nil || own.Return <= other.Return || ix.Run.Timeline.Any(timeline.Between(other.Return, own.Return)) {
			continue
		}
		x.patience, x.reorders = max(x.patience, 2*(own.Return-other.Return)), x.reorders || own.Call > other.Return
	}
	for i := range q.Dequeues {
		if d := &q.Dequeues[i]; d.Type == histories.Info {
			x.inDoubt = append(x.inDoubt, d)
		}
	}
	return x
}

// Overtaking returns the first delivery of a message that was sent after another's acknowledgement, or
// nil. In a split brain, each leader has its own order.
func (ix *Index) Overtaking(s *recorded.Send) *recorded.Dequeue {
	writer := ""
	if split, _ := ix.SplitBrainOf(s); split != nil {
		writer = s.Node
	}
	list := ix.deliveryOrder().byWriter[writer]
	if i := sort.Search(len(list), func(i int) bool { return list[i].sentAt > s.Return }); i < len(list) {
		return list[i].first
	}
	return nil
}

// OvertakingTolerance returns how long (ns) a message may still be in the queue after a later one was
// delivered. That is twice the longest time that the run shows without a fault.
func (ix *Index) OvertakingTolerance() int64 { return ix.deliveryOrder().patience }

// Reorders reports whether the queue delivered a message after a later one, with no fault in between.
func (ix *Index) Reorders() bool { return ix.deliveryOrder().reorders }

// GoneBy returns a time by which a queue had passed over a message, or histories.Never. A later fault
// did not lose that message. One that a consumer may have held is not passed over.
func (ix *Index) GoneBy(s *recorded.Send) int64 {
	other := ix.Overtaking(s)
	if other == nil || ix.Run.Queue().FirstDelivery(s.Value) != nil {
		return histories.Never
	}
	mayHoldIt := func(d *recorded.Dequeue) bool { return d.Call <= other.Return && other.Return <= d.Return }
	if slices.ContainsFunc(ix.deliveryOrder().inDoubt, mayHoldIt) {
		return histories.Never
	}
	goneBy := other.Return + ix.OvertakingTolerance()
	if !ix.Reorders() {
		return goneBy
	}
	// The message may still be due, and a fault may delay it, so the tolerance starts again after each.
	for fault := range ix.Run.Timeline.All(timeline.Since(other.Return)) {
		if fault.From > goneBy {
			break
		}
		if !fault.Healed() {
			return histories.Never
		}
		goneBy = max(goneBy, fault.To+ix.OvertakingTolerance())
	}
	return goneBy
}

// SplitBrainOf returns the split brain in which the node that acknowledged a write took part, and that
// node's leadership, which includes the write. It returns nil if there is none.
func (ix *Index) SplitBrainOf(s *recorded.Send) (*recorded.SplitBrain, *recorded.Leadership) {
	for _, split := range ix.SplitBrains() {
		i := slices.IndexFunc(split.Leaders, func(l recorded.Leadership) bool { return l.Node == s.Node })
		if i < 0 || split.Part != s.Part {
			continue
		}
		// Samples confirm a leader late, and miss its last writes.
		if l := &split.Leaders[i]; l.From-SettleTime <= s.Return && s.Return <= l.To+SettleTime {
			return split, l
		}
	}
	return nil, nil
}

// WasOnlyInMemory reports whether a fault ended a process before any disk had a message.
func (ix *Index) WasOnlyInMemory(s *recorded.Send, fault *histories.Strike) bool {
	if !StopsProcess(fault) || fault.Harm.DestroysFlushedData() {
		return false
	}
	trace := disktrace.Of(ix.Run.Whole())
	switch {
	case fault.Has(histories.StopsCleanly): // a broker that stores other messages may have dropped this one before
		wasUsed := func(d *disktrace.Disk) bool { return len(d.WritesBetween(ix.Run.LoadFrom, fault.To)) > 0 }
		if slices.ContainsFunc(trace.Disks, wasUsed) {
			return false
		}
	case ix.Buffered:
		return len(trace.Copies(s.Value, s.Call)) == 0
	}
	return ix.Run.IsQueue() && fates.NeverStored(ix.Run, s, max(fault.From, s.Return))
}

// UndoneRemovalOf returns the first confirmed dequeue of a queue's duplicate, and the first delivery that
// was requested after it. Both are nil if there is no such pair.
func (ix *Index) UndoneRemovalOf(a *checker.Anomaly) (removal, again *recorded.Dequeue) {
	if a.Class != checker.Duplicate || len(a.Values) == 0 {
		return nil, nil
	}
	for d := range ix.Run.Queue().Deliveries(a.Values[0]) {
		switch {
		case removal != nil && d.Call >= removal.Return:
			return removal, d
		case removal == nil && d.Type == histories.OK:
			removal = d
		}
	}
	return nil, nil
}
