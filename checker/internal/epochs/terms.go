package epochs

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// Term is one node's time as the leader, as far as the samples show it. In a system without epochs,
// only a change of the leader shows a new term.
type Term struct {
	Leader string
	Epoch  *int64 // nil if no sample had one
	// HasLateEpoch means that its first sample had no epoch, but a later one did.
	HasLateEpoch bool
	// It began between the request of the sample before it and the response of its own first one.
	NotBefore, FirstSeen int64
	// LastReport is when the leader last reported its exact log end before the term, or 0. LogEnd is the
	// highest end that it reported then or during the term.
	LastReport, LogEnd int64
	LogEpoch           *int64   // of the last entry that the leader had from earlier terms; nil if unknown
	InSync             []string // the nodes that were seen in its ISR; nil if no ISR was observed
}

// logReport is a replica's exact log end, and when it was requested.
type logReport struct {
	histories.ReplicaLog
	asked int64
}

// indexTerms fills h.Terms and h.termOf.
func (h *History) indexTerms() {
	var all []*Term // with those that h.Terms omits
	var current *Term
	reports, previous := make(map[string]logReport), int64(0)
	h.termOf, h.isFormer = make([]*Term, len(h.Samples)), make([]bool, len(h.Samples))
	for i := range h.Samples {
		o := &h.Samples[i]
		if former := h.resumedTerm(i); former != nil {
			h.termOf[i], h.isFormer[i] = former, true
		} else if o.Leader != "" {
			isNext := current == nil || current.endsWith(o)
			t := findTerm(all, current, o)
			if isNext || t == nil {
				last := reports[o.Leader]
				t = &Term{
					Leader: o.Leader, NotBefore: previous, FirstSeen: o.Answered,
					LastReport: last.asked, LogEnd: last.End, LogEpoch: last.Epoch,
				}
				all = append(all, t)
			}
			if isNext {
				current, h.Terms = t, append(h.Terms, t)
			}
			t.HasLateEpoch = t.HasLateEpoch || t.Epoch == nil && o.Epoch != nil && t.FirstSeen != o.Answered
			t.Epoch = cmp.Or(t.Epoch, o.Epoch)
			h.termOf[i] = t
		}
		if current != nil {
			current.add(o)
		}
		for _, log := range o.Logs {
			reports[log.Node] = logReport{log, o.Asked}
			if log.AtLeast {
				delete(reports, log.Node)
			}
		}
		previous = o.Asked
	}
}

// resumedTerm returns the old term that the leader of the i-th sample still claims, or nil. Without epochs,
// that is so if a fault kept the node away while its successor took over, it has not restarted since, and
// the successor still claims to lead, now or before the next fault.
func (h *History) resumedTerm(i int) *Term {
	o, n := &h.Samples[i], len(h.Terms)
	if o.Epoch != nil || n < 2 || h.Terms[n-2].Leader != o.Leader || h.Terms[n-1].Leader == o.Leader {
		return nil
	}
	former, successor := h.Terms[n-2], h.Terms[n-1]
	keptAway := func(fault *histories.Strike) bool {
		isOnNode := slices.Contains(fault.Nodes, o.Leader) && fault.Has(histories.Freezes|histories.CutsNetwork)
		return isOnNode || fault.Parts(o.Leader, successor.Leader, successor.FirstSeen, successor.FirstSeen)
	}
	fault := h.faults.First(timeline.Between(successor.NotBefore, successor.FirstSeen), keptAway)
	restarts := timeline.With(histories.Crashes | histories.Restarts | histories.StopsCleanly)
	if fault == nil || h.faults.Any(timeline.Between(fault.From, o.Answered), timeline.On(o.Leader), restarts) {
		return nil
	}
	until := int64(histories.Never)
	isLater := func(next *histories.Strike) bool { return next.From > o.Answered }
	if next := h.faults.First(timeline.Ever(), isLater); next != nil {
		until = next.From
	}
	for _, later := range h.Samples[i:] {
		if later.Answered < until && slices.Contains(later.Leaders(), successor.Leader) {
			return former
		}
	}
	return nil
}

// ShowsFormerLeader reports whether the leader of the i-th sample only resumed an old term, in a system
// without epochs.
func (h *History) ShowsFormerLeader(i int) bool { return h.isFormer[i] }

// findTerm returns the term that an earlier sample showed with the same leader and epoch, or nil.
// Without epochs to compare, that is the current one.
func findTerm(all []*Term, current *Term, o *histories.Observation) *Term {
	if current == nil || current.Epoch == nil || o.Epoch == nil {
		return current
	}
	return search.Last(all, func(t *Term) bool { return t.Leader == o.Leader && t.Epoch != nil && *t.Epoch == *o.Epoch })
}

// endsWith reports whether a sample that names a leader shows a later term.
func (t *Term) endsWith(o *histories.Observation) bool {
	if t.Epoch != nil && o.Epoch != nil {
		return *o.Epoch > *t.Epoch
	}
	return o.Leader != t.Leader
}

// add records what a sample shows of the leader's ISR and log.
func (t *Term) add(o *histories.Observation) {
	for _, node := range o.ISR {
		if o.Leader == t.Leader && !slices.Contains(t.InSync, node) {
			t.InSync = append(t.InSync, node)
		}
	}
	if log := o.Log(t.Leader); log != nil {
		t.LogEnd = max(t.LogEnd, log.End)
		if log.Epoch != nil && t.Epoch != nil && *log.Epoch < *t.Epoch {
			t.LogEpoch = log.Epoch
		}
	}
}

// TermOfSample returns the term that the i-th sample shows, or nil if it names no leader. Unlike
// h.Terms, it also has the terms that were first seen after a higher epoch: those of deposed leaders,
// and those of a partition whose epochs started over.
func (h *History) TermOfSample(i int) *Term { return h.termOf[i] }

// TermsSeenBy counts the terms that were first seen at or before a time.
func (h *History) TermsSeenBy(at int64) int {
	return sort.Search(len(h.Terms), func(i int) bool { return h.Terms[i].FirstSeen > at })
}
