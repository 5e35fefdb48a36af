package availability

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// refusal is a row of polls of one partition without an answer, by a node that acknowledged sends
// meanwhile.
type refusal struct {
	node        string // that acknowledged the partition's latest send
	polls       int    // refused by it, each between two of its acknowledgements
	turns       int    // how often it acknowledged after a refusal, so it was not away
	first, last polled // of them
	since       int    // refused by it since its latest acknowledgement
	latest      polled // of those
}

// polled is one poll: the indexes of its ops, and when it ended, ns.
type polled struct{ invoke, done, at int64 }

// refusals judges the polls under load: a node that acknowledges sends as promised has committed
// them, so it can serve readers. A refusal counts only if the same node acknowledged a send before
// and after it. If no poll of the run was ever answered, the test itself may be wrong.
func (j *judge) refusals() {
	if !slices.ContainsFunc(j.v.Reads, func(r recorded.Read) bool { return r.F == histories.Poll && r.Invoke < j.v.LoadOver }) {
		return
	}
	parts := make(map[int32]*refusal)
	for inv, done := range j.v.Walk() {
		if done == nil || inv.Index > j.v.LoadOver || inv.F != histories.Poll && inv.F != histories.Send {
			continue
		}
		if done.Acks == histories.AcksLeader {
			continue // that node need not have committed anything
		}
		r := parts[inv.Part]
		if r == nil {
			r = &refusal{}
			parts[inv.Part] = r
		}
		switch {
		case inv.F == histories.Poll && done.Type == histories.OK, inv.F == histories.Send && done.Type == histories.OK && done.Node != r.node:
			j.refused(inv.Part, r)
			*r = refusal{node: r.node}
			if inv.F == histories.Send {
				r.node = done.Node
			}
		case inv.F == histories.Poll && done.Node == r.node && r.node != "" && j.unreadable(r.node, inv.Time, done.Time):
			j.refused(inv.Part, r)
			*r = refusal{node: r.node}
		case inv.F == histories.Poll && done.Node == r.node && r.node != "":
			r.latest = polled{inv.Index, done.Index, done.Time}
			if r.polls+r.since == 0 {
				r.first = r.latest
			}
			r.since++
		case inv.F == histories.Send && done.Type == histories.OK && r.since > 0:
			r.polls, r.turns, r.last, r.since = r.polls+r.since, r.turns+1, r.latest, 0
		}
	}
	for _, p := range j.v.Parts {
		if r := parts[p.ID]; r != nil {
			j.refused(p.ID, r)
		}
	}
}

// unreadable reports whether a node's disk reads failed, or requests to it were intercepted, within
// a time.
func (j *judge) unreadable(node string, from, to int64) bool {
	for i := range j.v.Events.Strikes {
		s := &j.v.Events.Strikes[i]
		if s.Has(histories.SelectsClients) && s.From <= to && s.To >= from && slices.Contains(s.Nodes, node) {
			return true
		}
	}
	return j.v.Timeline.Any(timeline.Between(from, to), timeline.On(node), timeline.With(histories.FailsReads))
}

// refused reports a row that is over, if it was too long.
func (j *judge) refused(part int32, r *refusal) {
	if r.turns < minAttempts || r.last.at-r.first.at <= j.budget {
		return
	}
	j.set.Add(checker.Anomaly{
		Class: checker.Stall, Part: part, Witnesses: []int64{r.first.invoke, r.first.done, r.last.invoke, r.last.done},
		Explanation: fmt.Sprintf("%s served none of %d polls of partition %d from %s to %s, although it kept acknowledging writes to it",
			r.node, r.polls, part, histories.Seconds(r.first.at), histories.Seconds(r.last.at)),
	})
}

// putOff judges the scans after the recovery: a node that was found well does not put them off for
// longer than the budget. Other refusals may mean that the system lets nobody read that replica.
func (j *judge) putOff(recovery *histories.Noted) {
	if !slices.ContainsFunc(j.v.Parts, unscanned) { // nearly always, and a walk takes long
		return
	}
	since := make(map[string]polled) // by node
	for inv, done := range j.v.Walk() {
		if done == nil || inv.F != histories.Scan || inv.Index < recovery.Index {
			continue
		}
		first, waits := since[done.Node]
		switch {
		case done.ErrorCode() != histories.CodeOffsetNotAvailable:
			delete(since, done.Node)
		case !waits:
			since[done.Node] = polled{inv.Index, done.Index, done.Time}
		case inv.Time-first.at > j.budget && !j.v.Timeline.Any(timeline.Between(first.at, done.Time)):
			j.set.Add(checker.Anomaly{
				Class: checker.Stall, Part: inv.Part, Witnesses: []int64{first.invoke, first.done, inv.Index, done.Index},
				Explanation: fmt.Sprintf("%s was healthy after the faults, but did not serve any scan from %s to %s (%s)",
					done.Node, histories.Seconds(first.at), histories.Seconds(done.Time), done.ErrorCode()),
			})
			return
		}
	}
}

// unscanned reports whether a scan of a partition was tried and never completed.
func unscanned(p *recorded.Part) bool {
	return slices.ContainsFunc(p.Tried, func(node string) bool { c, ok := p.ScanOf(node); return !ok || !c.Complete })
}
