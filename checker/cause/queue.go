package cause

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// This file explains losses from a queue. Its messages have no offsets, so only a fault that damaged
// every replica at once predicts which of them are lost.

// queued is an acknowledged enqueue. Times are in ns.
type queued struct {
	node                  string
	part                  int32
	sent, acked, dequeued int64 // dequeued is when its last dequeue was invoked, or 0
}

// enqueues returns the acknowledged enqueues by value.
func (q *inquiry) enqueues() map[int64]*queued {
	if q.queue != nil {
		return q.queue
	}
	q.queue = make(map[int64]*queued)
	for inv, done := range q.run.Walk() {
		switch {
		case done == nil || done.Type != histories.OK:
		case inv.F == histories.Enqueue:
			q.queue[inv.Value] = &queued{node: done.Node, part: inv.Part, sent: inv.Time, acked: done.Time}
		case inv.F == histories.Dequeue && q.queue[done.Value] != nil:
			q.queue[done.Value].dequeued = inv.Time
		}
	}
	return q.queue
}

// lostFromQueue returns the story of a message that was never dequeued, or nil.
func (q *inquiry) lostFromQueue(a *checker.Anomaly) *story {
	if len(a.Values) == 0 || q.enqueues()[a.Values[0]] == nil {
		return nil
	}
	m, members := q.queue[a.Values[0]], q.run.Events.Groups()[0]
	k := q.run.Timeline.First(timeline.Since(m.acked), destructive, startedSince(&recorded.Send{Call: m.sent}))
	if k == nil || opaque(k) || len(members) == 0 {
		return nil
	}
	for _, node := range members {
		if files, _ := k.Dropped.Of(node, m.part); !slices.Contains(k.Nodes, node) || k.Harm != histories.HarmDisk && len(files) == 0 {
			return nil
		}
	}
	for _, other := range q.queue {
		if other.part == m.part && other.sent > m.acked && other.acked < k.From && other.dequeued > 0 {
			return nil // a later message overtook it, or survived the fault
		}
	}
	t := &story{loss: true, at: m.acked, head: recorded.OrSystem(m.node) + " acknowledged them"}
	words := describeFault(k, k.Nodes) + " at " + seconds(k.From)
	switch setting := q.instead(m.part, m.acked, q.system.Remedies.Flush); {
	case k.Harm != histories.HarmDisk && setting != "":
		t.name, t.remedy = NeverFlushed, strings.Join(q.missing(m.part, m.acked, q.system.Remedies.Flush), " ")
		words += " before they were flushed" + brackets(setting)
	case k.Harm == histories.HarmDisk && len(members) == 1:
		t.name = NeverCopied
	case k.Harm == histories.HarmDisk && q.system.Copies > 1:
		t.name = AllCopiesDestroyed
	default:
		return nil
	}
	t.clauses = []clause{{k.From, words}}
	q.blame(t, k)
	return t
}
