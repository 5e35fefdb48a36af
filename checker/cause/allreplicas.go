package cause

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// This file explains a loss by one fault that damaged every replica. That needs neither offsets nor
// a new leader, so it also works for a queue, and for a partition that did not come back.

// write is an acknowledged send or enqueue.
type write struct {
	node        string
	part        int32
	sent, acked int64 // ns
	delivered   bool  // it was dequeued, or is in the final log
}

// acknowledged returns the writes by value.
func (q *inquiry) acknowledged() map[int64]*write {
	if q.writes != nil {
		return q.writes
	}
	q.writes = make(map[int64]*write)
	for i := range q.run.Sends {
		if s := &q.run.Sends[i]; s.Type == histories.OK {
			q.writes[s.Value] = &write{s.Node, s.Part, s.Call, s.Return, q.run.InTruth(int32(i))}
		}
	}
	if len(q.run.Sends) > 0 {
		return q.writes
	}
	for inv, done := range q.run.Walk() {
		switch {
		case done == nil || done.Type != histories.OK:
		case inv.F == histories.Enqueue:
			q.writes[inv.Value] = &write{node: done.Node, part: inv.Part, sent: inv.Time, acked: done.Time}
		case inv.F == histories.Dequeue && q.writes[done.Value] != nil:
			q.writes[done.Value].delivered = true
		}
	}
	return q.writes
}

// lostEverywhere returns the story of a message that such a fault destroyed by a time, or nil.
func (q *inquiry) lostEverywhere(a *checker.Anomaly, by int64) *story {
	if len(a.Values) == 0 || q.acknowledged()[a.Values[0]] == nil {
		return nil
	}
	m, groups := q.writes[a.Values[0]], q.run.Events.Groups()
	members := groups[histories.GroupOf(m.part, len(groups))]
	k := q.run.Timeline.First(timeline.Between(m.acked, by), destructive, startedSince(&recorded.Send{Call: m.sent}))
	if k == nil || opaque(k) || len(members) == 0 {
		return nil
	}
	for _, node := range members {
		if files, _ := k.Dropped.Of(node, m.part); !slices.Contains(k.Nodes, node) || k.Harm != histories.HarmDisk && len(files) == 0 {
			return nil
		}
	}
	for _, other := range q.writes {
		if other.part == m.part && other.sent > m.acked && other.acked < k.From && other.delivered {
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
	t.logSpan = LogSpan{Node: members[0], Part: m.part, From: k.From, To: min(k.To, q.run.End()) + noted, Recovered: true}
	q.blame(t, k)
	return t
}
