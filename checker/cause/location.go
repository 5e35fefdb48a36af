// This file locates where and when a failure first became visible. A location contains only
// observations, and makes no claim about the cause.

package cause

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

const (
	// maxLocated bounds the search for the first evidence, because each anomaly costs a pass over its
	// partition's reads. See firstOnset.
	maxLocated = 100
	// logDelay is how long after the first evidence a server may log the damage, in ns.
	logDelay = int64(2 * time.Second)
)

// sighting is one timestamped observation, like judge.Sighting but with its time in ns. The zero
// value means that nothing was seen.
type sighting struct {
	at         int64
	node, text string
	// answered is the time of the response, if at is that of the request. The request bounds the onset,
	// and the response places the observation in a timeline.
	answered int64
	op       int64 // the index of the operation, if the text only restates it
	logged   bool  // the text is an entry of the node's log
	count    int   // how often such an entry occurs, if that was counted
}

func (s sighting) shownAt() int64 { return max(s.at, s.answered) }

func sightingf(at int64, node, format string, args ...any) sighting {
	return sighting{at: at, node: node, text: fmt.Sprintf(format, args...)}
}

func compareByTime(a, b sighting) int { return cmp.Compare(a.at, b.at) }

func (s sighting) seen() bool { return s.text != "" }

// precedes reports whether s was seen, and other was seen later or not at all.
func (s sighting) precedes(other sighting) bool {
	return s.seen() && (!other.seen() || s.at < other.at)
}

// export returns the observation at the time of its response.
func (s sighting) export() judge.Sighting {
	return judge.Sighting{AtMS: s.shownAt() / 1e6, AtNS: s.shownAt(), Node: s.node, Text: s.text + describeRepeats(s.count)}
}

// exportBound returns the observation at the time of its request, which bounds an onset.
func (s sighting) exportBound() judge.Sighting {
	out := judge.Sighting{AtMS: s.at / 1e6, AtNS: s.at, Node: s.node, Text: s.text}
	if s.logged {
		out.Text = s.node + " logged: " + s.text
	}
	if response := wording.Seconds(s.shownAt()); response != wording.Seconds(s.at) {
		out.Text += " (requested now, answered at " + response + ")"
	}
	return out
}

// onset is the interval in which one anomaly arose, from the last good observation to the first bad
// one. firstBad.node is the affected node.
type onset struct {
	part               int32 // -1: no single partition
	lastGood, firstBad sighting
	nodes              []string          // all affected nodes, if there may be several
	related            []sighting        // other observations of the same data
	activeFault        *histories.Strike // the fault that firstBad.text mentions, or nil
	onlyCitedFaults    bool              // the cause cites every fault that matters
	stop               *exits.Stop       // the stop that the anomaly reports or results from, or nil
	summary            string            // extra text for the anomaly's explanation
}

// withBoundsOf returns a copy of o that agrees with a stored location. The analysis of a whole run knows
// more than that of one anomaly, such as an earlier divergence, or logs that are no longer available.
func (o *onset) withBoundsOf(l *judge.Location) *onset {
	agreeing := func(found sighting, stored judge.Sighting) sighting {
		own := found.exportBound()
		own.AtNS = stored.AtNS // a stored location lacks it
		if stored.Text == "" || stored == own {
			return found
		}
		return sighting{at: stored.AtMS * 1e6, node: stored.Node, text: stored.Text}
	}
	out := *o
	out.lastGood, out.firstBad = agreeing(o.lastGood, l.Intact), agreeing(o.firstBad, l.Damaged)
	if out.firstBad != o.firstBad {
		out.nodes = l.Nodes
	}
	return &out
}

// earlierOnset returns the onset whose damage was seen first. Either may be nil.
func earlierOnset(a, b *onset) *onset {
	if a == nil || b != nil && b.firstBad.precedes(a.firstBad) {
		return b
	}
	return a
}

// firstOnset returns the position and the onset of the anomaly that became visible first. It examines
// the first n anomalies of the list, and a sample of the rest of at most that size. The onset may be nil.
func (an *analyzer) firstOnset(list []*diagnosis, n int) (position int, first *onset) {
	for i := 0; n > 0 && i < len(list) && !an.outOfTime(); i++ {
		if i >= n && i%(1+len(list)/n) != 0 {
			continue
		}
		if o := earlierOnset(first, an.onsetOf(list[i].Anomaly)); o != first {
			position, first = i, o
		}
	}
	return position, first
}

// onsetOf locates an anomaly. It returns nil if the anomaly has neither a time nor a witness.
func (an *analyzer) onsetOf(a *checker.Anomaly) *onset {
	o, known := an.onsets[a]
	if !known {
		o = an.findOnset(a)
		an.onsets[a] = o
	}
	return o
}

func (an *analyzer) findOnset(a *checker.Anomaly) (o *onset) {
	switch a.Class {
	case checker.LostWrite, checker.RolledBackRead, checker.Unseen, checker.WeakAckLie, checker.PollSkip,
		checker.LostTransaction, checker.TornTransaction:
		o = an.missingOnset(a)
	case checker.ReplicaDivergence, checker.InconsistentOffsets:
		o = an.divergenceOnset(a)
	case checker.Duplicate:
		o = an.duplicateOnset(a)
	case checker.Stall, checker.StuckGroup:
		o = an.stallOnset(a)
	case checker.EarlyAck:
		o = an.earlyAckOnset(a)
	case checker.Invariant:
		o = an.violationOnset(a)
	}
	if o == nil {
		o = an.responseOnset(a)
	}
	if o == nil {
		o = an.witnessedOnset(a)
	}
	if o != nil && a.Class == checker.LostWrite {
		an.narrowLoss(a, o)
	}
	return o
}

// locate sets the location of a cause from the timeline of an anomaly, unless that has no onset. An
// unknown cause also gets the location's faults.
func (an *analyzer) locate(c *judge.Cause, a *checker.Anomaly) {
	o := an.onsetOf(a)
	if o == nil || an.outOfTime() {
		return
	}
	b := an.buildTimeline(a, o, c)
	l := &judge.Location{
		Nodes: append([]string{}, o.nodes...), Intact: o.lastGood.exportBound(), Damaged: o.firstBad.exportBound(),
		Faults: b.faults, Events: []judge.Sighting{}, Anomaly: judge.Fingerprint(a),
	}
	if len(l.Nodes) == 0 && o.firstBad.node != "" {
		l.Nodes = append(l.Nodes, o.firstBad.node)
	}
	for _, fault := range slices.Backward(an.run.Events.Struck()) {
		if fault.From < o.firstBad.at {
			l.Episode = cmp.Or(l.Episode, fault.Episode)
		}
	}
	var events []*step
	for i := range b.steps {
		switch s := &b.steps[i]; {
		case s.relevance == background || s.lastIntact || s.firstWrong:
		case s.kind == StepLog:
			l.Log = append(l.Log, s.export())
			if s.duringOnset { // such as a logged deletion
				events = append(events, s)
			}
		case s.duringOnset:
			events = append(events, s)
		case s.relevance == decisive && s.kind != StepFault:
			l.KeySteps = append(l.KeySteps, s.export())
		}
	}
	slices.SortStableFunc(events, func(x, y *step) int { return compareByTime(x.sighting, y.sighting) })
	for _, s := range events {
		l.Events = append(l.Events, s.exportBound())
	}
	c.Location = l
	if c.Name == NotKnown { // no fault is proven to be the cause, so list the candidates
		c.Faults = append(c.Faults, l.Faults...)
		slices.Sort(c.Faults)
		c.Faults = slices.Compact(c.Faults)
	}
}
