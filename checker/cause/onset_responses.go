// This file finds the onset of a stale read, and of a register's wrong value: the interval from the last
// good observation (a sighting) to the first bad one.

package cause

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// responseOnset returns nil for other anomalies.
func (an *analyzer) responseOnset(a *checker.Anomaly) *onset {
	if l := an.registerLossOf(a); l != nil {
		return l.onset()
	}
	if r := an.staleReadOf(a); r != nil {
		return &onset{part: a.Part, lastGood: r.missedSighting(), firstBad: r.sighting()}
	}
	if a.Response == 0 || !an.mayUseProof() {
		return nil
	}
	o, response := an.witnessedOnset(a), an.run.Op(a.Response)
	if o != nil && response != nil && o.lastGood.at <= response.Time {
		o.firstBad = getSighting(response)
	}
	return o
}

// missedSighting describes the response that made the missed write visible.
func (r *staleRead) missedSighting() sighting {
	w := r.missed
	switch {
	case !r.wasOnlyRead:
		return writeSighting(w)
	case w.Offset == unknownPosition:
		return getSighting(r.run.Op(w.Done))
	}
	return sightingf(w.Return, w.Node, "a read from %s (op %d) showed that the log had message %d at offset %d",
		recorded.OrSystem(w.Node), w.Done, w.Value, w.Offset)
}

func (r *staleRead) sighting() sighting {
	if r.response.F != histories.Poll {
		return getSighting(r.response)
	}
	return sightingf(r.response.Time, r.response.Node, "a read from %s (op %d) ended before message %d",
		recorded.OrSystem(r.response.Node), r.response.Index, r.missed.Value)
}

// getSighting describes the value that a get or a compare-and-set found.
func getSighting(done *histories.Op) sighting {
	found := "nothing"
	if value := valueFoundBy(done); value != histories.Unset {
		found = fmt.Sprint("value ", value)
	}
	if histories.IsCorrupt(done.Value) {
		found = done.DescribeCorrupt(histories.Unset)
	}
	if done.IsMismatch() {
		found = fmt.Sprint("a value other than ", done.From)
	}
	return sightingf(done.Time, done.Node, "a %s on %s (op %d) found %s in register %d",
		done.F, recorded.OrSystem(done.Node), done.Index, found, done.Key)
}

// writeSighting describes the acknowledgement of a write.
func writeSighting(w *recorded.Send) sighting {
	if w.Offset != unknownPosition {
		return ackSighting(w)
	}
	return sightingf(w.Return, w.Node, "%s acknowledged the write of value %d to register %d (op %d)",
		recorded.OrSystem(w.Node), w.Value, w.Key, w.Done)
}

// onset prefers an isolated writer to the first leader without the write, and that leader to the read that
// revealed the loss.
func (l *registerLoss) onset() *onset {
	w := l.write
	sent := sightingf(w.Call, w.Node, "value %d was sent for register %d", w.Value, w.Key)
	o := &onset{part: w.Part, lastGood: sent, firstBad: getSighting(l.revealedBy)}
	if fault := l.isolationOfWriter(); fault != nil {
		o.activeFault, o.firstBad = fault, sightingf(w.Return, w.Node,
			"%s acknowledged the write of value %d (op %d) while it was isolated from the majority", w.Node, w.Value, w.Done)
		return o
	}
	if end := l.rollback(); end != nil && end.To > w.Return && end.To < o.firstBad.at {
		o.firstBad = sightingf(end.To, end.Leader, "%s led without value %d of register %d", end.Leader, w.Value, w.Key)
	}
	if r, ok := l.lastRead(); ok && r.call > o.lastGood.at && r.call < o.firstBad.at {
		o.related = append(o.related, sent)
		o.lastGood = sightingf(r.call, r.node, "%s still had value %d in register %d", recorded.OrSystem(r.node), w.Value, w.Key)
	}
	return o
}

// isolationOfWriter returns the network partition that left the writer without a majority from the request
// until the response, or nil.
func (l *registerLoss) isolationOfWriter() *histories.Strike {
	w := l.write
	members := l.groups[histories.GroupOf(w.Part, len(l.groups))]
	if !slices.Contains(members, w.Node) {
		return nil
	}
	return l.run.Timeline.First(timeline.Between(w.Call, w.Return), timeline.With(histories.CutsNetwork), func(fault *histories.Strike) bool {
		reachable := slices.DeleteFunc(slices.Clone(members), func(node string) bool {
			return node != w.Node && fault.Parts(w.Node, node, w.Call, w.Return)
		})
		return len(reachable) <= len(members)/2
	})
}
