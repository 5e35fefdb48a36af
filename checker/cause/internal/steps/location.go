// This file stores a part of a timeline as the location of a cause.

package steps

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/diagnosis"
	"github.com/assay-project/assay/checker/cause/internal/onset"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// Locate sets the location of a cause from the timeline of an anomaly, unless that has no onset. An
// unknown cause also gets the location's faults.
func (src *Source) Locate(c *judge.Cause, a *checker.Anomaly) {
	o := src.onsets.Of(a)
	if o == nil || src.OutOfTime() {
		return
	}
	b := src.buildTimeline(a, o, c)
	l := &judge.Location{
		Nodes: append([]string{}, o.Nodes...), Intact: o.LastGood.ExportBound(), Damaged: o.FirstBad.ExportBound(),
		Faults: b.faults, Events: []judge.Sighting{}, Anomaly: judge.Fingerprint(a),
	}
	if len(l.Nodes) == 0 && o.FirstBad.Node != "" {
		l.Nodes = append(l.Nodes, o.FirstBad.Node)
	}
	isEarlierEpisode := func(fault histories.Strike) bool { return fault.From < o.FirstBad.At && fault.Episode != 0 }
	l.Episode = search.Last(src.Run.Events.Struck(), isEarlierEpisode).Episode
	var events []*step
	for i := range b.steps {
		switch s := &b.steps[i]; {
		case s.Relevance == background || s.LastIntact || s.FirstWrong:
		case s.Kind == logKind:
			l.Log = append(l.Log, s.Export())
			if s.duringOnset { // such as a logged deletion
				events = append(events, s)
			}
		case s.duringOnset:
			events = append(events, s)
		case s.Relevance == Decisive && s.Kind != faultKind:
			l.KeySteps = append(l.KeySteps, s.Export())
		}
	}
	slices.SortStableFunc(events, func(x, y *step) int { return onset.CompareByTime(x.Sighting, y.Sighting) })
	for _, s := range events {
		l.Events = append(l.Events, s.ExportBound())
	}
	c.Location = l
	if c.Name == diagnosis.NotKnown { // no fault is proven to be the cause, so list the candidates
		c.Faults = append(c.Faults, l.Faults...)
		slices.Sort(c.Faults)
		c.Faults = slices.Compact(c.Faults)
	}
}
