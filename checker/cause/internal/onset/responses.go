// This file finds the onset of a stale read, and of a register's wrong value: the interval from the last
// good observation (a sighting) to the first bad one.

package onset

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/failover"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// responseOnset returns nil for other anomalies.
func (f *Finder) responseOnset(a *checker.Anomaly) *Onset {
	if l := f.Failovers.RegisterLossOf(a); l != nil {
		return registerOnset(l)
	}
	if r := f.StaleReadOf(a); r != nil {
		return &Onset{Part: a.Part, LastGood: missedSighting(r), FirstBad: staleSighting(r)}
	}
	if a.Response == 0 || !f.MayUseProof() {
		return nil
	}
	o, response := f.witnessedOnset(a), f.Run.Op(a.Response)
	if o != nil && response != nil && o.LastGood.At <= response.Time {
		o.FirstBad = getSighting(response)
	}
	return o
}

// missedSighting describes the response that made the missed write visible.
func missedSighting(r *records.StaleRead) Sighting {
	w := r.Missed
	switch {
	case !r.WasOnlyRead:
		return writeSighting(w)
	case w.Offset == records.UnknownPosition:
		return getSighting(r.Run.Op(w.Done))
	}
	return Sightingf(w.Return, w.Node, "a read from %s (op %d) showed that the log had message %d at offset %d",
		recorded.OrSystem(w.Node), w.Done, w.Value, w.Offset)
}

func staleSighting(r *records.StaleRead) Sighting {
	if r.Response.F != histories.Poll {
		return getSighting(r.Response)
	}
	return Sightingf(r.Response.Time, r.Response.Node, "a read from %s (op %d) ended before message %d",
		recorded.OrSystem(r.Response.Node), r.Response.Index, r.Missed.Value)
}

// getSighting returns what a get or a compare-and-set found.
func getSighting(done *histories.Op) Sighting {
	return Sighting{At: done.Time, Node: done.Node, Text: wording.RegisterRead(done, records.ValueFoundBy(done))}
}

// writeSighting describes the acknowledgement of a write.
func writeSighting(w *recorded.Send) Sighting {
	if w.Offset != records.UnknownPosition {
		return OutcomeSighting(w)
	}
	return Sightingf(w.Return, w.Node, "%s acknowledged the write of value %d to register %d (op %d)",
		recorded.OrSystem(w.Node), w.Value, w.Key, w.Done)
}

// registerOnset prefers an isolated writer to the first leader without the write, and that leader to the read that
// revealed the loss.
func registerOnset(l *failover.RegisterLoss) *Onset {
	w := l.Write
	sent := Sightingf(w.Call, w.Node, "value %d was sent for register %d", w.Value, w.Key)
	o := &Onset{Part: w.Part, LastGood: sent, FirstBad: getSighting(l.RevealedBy)}
	if fault := l.IsolationOfWriter(); fault != nil {
		o.ActiveFault, o.FirstBad = fault, Sightingf(w.Return, w.Node,
			"%s acknowledged the write of value %d (op %d) while it was isolated from the majority", w.Node, w.Value, w.Done)
		return o
	}
	if end := l.Rollback(); end != nil && end.To > w.Return && end.To < o.FirstBad.At {
		o.FirstBad = Sightingf(end.To, end.Leader, "%s led without value %d of register %d", end.Leader, w.Value, w.Key)
	}
	if r := l.LastRead(); r.Call > o.LastGood.At && r.Call < o.FirstBad.At {
		o.Related = append(o.Related, sent)
		o.LastGood = Sightingf(r.Call, r.Node, "%s still had value %d in register %d", recorded.OrSystem(r.Node), w.Value, w.Key)
	}
	return o
}

// earlyAckOnset spans the request and its response.
func (f *Finder) earlyAckOnset(a *checker.Anomaly) *Onset {
	if !records.IsEarlyAck(a) {
		return nil
	}
	request, response := "message %d was sent", "responded"
	if f.IsEarlyRemoval(a) {
		request, response = "a consumer asked for a message, and got message %d", "confirmed its removal"
	}
	return &Onset{
		Part: a.Part, OnlyCitedFaults: true,
		LastGood: Sightingf(f.WitnessSpan(a).From, a.Node, request, a.Values[0]),
		FirstBad: Sightingf(a.At, a.Node, "%s %s (op %d), when %s", recorded.OrSystem(a.Node), response, slices.Max(a.Witnesses), a.Detail),
	}
}
