package harness

import (
	"slices"
	"time"

	"github.com/assay-project/assay/histories"
)

// While logs only grow, the gap between two recorded samples rises with the age of the run and with
// the number of partitions. Times are in ns.
const (
	shortestGap     = int64(900 * time.Millisecond)
	longestGap      = int64(30 * time.Second)
	gapPerPartition = int64(25 * time.Millisecond)
	gapsPerAge      = 120
)

// sampleFilter keeps the history small. It passes the samples on both sides of every change and of
// every request, and a few of the others.
type sampleFilter struct {
	parts     map[int32]*sampled
	requested int64 // when a sample was last requested
}

// sampled is what the filter remembers of a partition.
type sampled struct {
	last     histories.Observation
	withheld bool  // last was not passed
	passed   int64 // when a sample was last passed
	terms    map[histories.TermStart]bool
}

func newSampleFilter() sampleFilter { return sampleFilter{parts: make(map[int32]*sampled)} }

// pass returns the observations to record, and whether the state of a partition has changed.
func (f *sampleFilter) pass(seen []histories.Observation, asked, answered int64) (keep []histories.Observation, changed bool) {
	gap := min(max(shortestGap, answered/gapsPerAge, int64(len(seen))*gapPerPartition), longestGap)
	for _, o := range seen {
		p, known := f.parts[o.Part]
		if !known {
			p = &sampled{terms: make(map[histories.TermStart]bool)}
			f.parts[o.Part] = p
		}
		o.Asked, o.Answered, o.Terms = asked, answered, p.newTerms(o.Terms)
		if asked < p.last.Asked { // a later sample overtook it, so only its terms are not stale
			if len(o.Terms) > 0 {
				keep = append(keep, histories.Observation{Part: o.Part, Asked: asked, Answered: answered, Terms: o.Terms})
			}
			continue
		}
		differs := known && !onlyGrew(&p.last, &o)
		boundary := !known || differs || p.last.Asked < f.requested
		if boundary && p.withheld {
			keep = append(keep, p.last)
		}
		p.last, p.withheld, changed = o, !boundary && answered-p.passed < gap, changed || differs
		if !p.withheld {
			keep, p.passed = append(keep, o), answered
		}
	}
	return keep, changed
}

func (p *sampled) newTerms(terms []histories.TermStart) (unseen []histories.TermStart) {
	for _, t := range terms {
		if !p.terms[t] {
			p.terms[t], unseen = true, append(unseen, t)
		}
	}
	return unseen
}

// onlyGrew reports whether two samples differ in nothing but the growth of the logs.
func onlyGrew(a, b *histories.Observation) bool {
	for _, l := range b.Logs {
		if old := a.Log(l.Node); old == nil || l.End < old.End || !sameNumber(old.Epoch, l.Epoch) {
			return false
		}
	}
	return a.Leader == b.Leader && a.Leaderless == b.Leaderless && sameNumber(a.Epoch, b.Epoch) && len(b.Terms) == 0 &&
		sameNodes(a.Replicas, b.Replicas) && sameNodes(a.ISR, b.ISR) && len(a.Logs) == len(b.Logs)
}

func sameNumber(a, b *int64) bool { return a == b || a != nil && b != nil && *a == *b }

func sameNodes(a, b []string) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(n string) bool { return !slices.Contains(b, n) })
}
