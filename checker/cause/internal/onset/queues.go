// This file finds the onset of a queue's loss or duplicate, and that of a split brain.

package onset

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// queueOnset returns nil for other anomalies.
func (f *Finder) queueOnset(a *checker.Anomaly) *Onset {
	if removal, again := f.UndoneRemovalOf(a); removal != nil && f.MayUseProof() {
		o := &Onset{Part: a.Part, LastGood: f.invocationSighting(f.Run.Op(removal.Done)), FirstBad: OpSighting(f.Run.Op(again.Done))}
		o.LastGood.Text = fmt.Sprintf("%s confirmed the removal of message %d", recorded.OrSystem(removal.Node), removal.Value)
		o.FirstBad.Text = fmt.Sprintf("%s delivered message %d again", recorded.OrSystem(again.Node), again.Value)
		o.LastGood.Op, o.FirstBad.Op = 0, 0 // the text says more than the operation
		return o
	}
	l := f.Failovers.QueueLossOf(a)
	if l == nil {
		return nil
	}
	s, o := f.EnqueueOf(a), f.witnessedOnset(a)
	if o == nil {
		return nil
	}
	o.LastGood = Sightingf(s.Call, s.Node, "%s acknowledged message %d", recorded.OrSystem(s.Node), s.Value)
	o.LastGood.answered = s.Return
	for d := range f.Run.Queue().Deliveries(s.Value) {
		o.Related = []Sighting{o.LastGood}
		o.LastGood = Sightingf(d.Call, d.Node, "%s delivered message %d to a consumer that abandoned it", recorded.OrSystem(d.Node), s.Value)
	}
	if last := f.Run.Op(o.FirstBad.Op); o.FirstBad.Op != 0 && last.F == histories.Dequeue {
		o.FirstBad = Sightingf(last.Time, last.Node, "the drain ended on %s without message %d", recorded.OrSystem(last.Node), s.Value)
	}
	drainEnd := o.FirstBad
	switch other, t := f.Overtaking(s), l.MissingAt(); {
	case t != nil && t.To > s.Return:
		o.FirstBad = Sightingf(t.To, t.Leader, "%s served the queue without message %d", t.Leader, s.Value)
	case l.GoneBy < o.FirstBad.At && l.GoneBy > other.Return+f.OvertakingTolerance(): // a fault may have delayed it
		o.FirstBad = Sightingf(l.GoneBy, other.Node, "%s had delivered later messages, and never message %d",
			recorded.OrSystem(other.Node), s.Value)
	case l.GoneBy < o.FirstBad.At:
		o.FirstBad = Sightingf(other.Return, other.Node, "%s delivered the later message %d, and never message %d",
			recorded.OrSystem(other.Node), other.Value, s.Value)
	}
	if o.FirstBad != drainEnd {
		o.Related = append(o.Related, drainEnd)
	}
	o.Summary = fmt.Sprintf("at %s %s; at %s %s", wording.Seconds(o.LastGood.ShownAt()), o.LastGood.Text, wording.Seconds(o.FirstBad.At), o.FirstBad.Text)
	return o
}

// splitBrainOnset locates a failed recovery after which several nodes without terms claimed to lead. It
// returns nil for any other.
func (f *Finder) splitBrainOnset(part int32) *Onset {
	split := search.First(f.SplitBrains(), func(s *recorded.SplitBrain) bool { return s.Part == part && s.IsUnresolved })
	if split == nil {
		return nil
	}
	o := &Onset{Part: part, LastGood: RunStart(), Nodes: split.Nodes(), IsSplitBrain: true, ActiveFault: split.Fault}
	o.FirstBad = Sightingf(split.From, "", "%s acknowledged writes at the same time", text.And(o.Nodes))
	if split.IsOnlyClaimed {
		o.FirstBad.Text = text.And(o.Nodes) + " each claimed to lead"
	}
	for _, s := range f.Failovers.ViewOf(part).SamplesBefore(split.From) {
		if len(s.Leaders()) == 1 {
			o.LastGood = Sightingf(s.Asked, s.Leader, "only %s claimed to lead", s.Leaders()[0])
		}
	}
	return o
}
