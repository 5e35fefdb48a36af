// Package onset answers where and when an anomaly first became visible. An onset consists of observations, and
// makes no claim about the cause.
package onset

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/failover"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// Finder locates the anomalies of one run, and keeps the results.
type Finder struct {
	*records.Index
	Failovers *failover.Finder
	onsets    map[*checker.Anomaly]*Onset
	notable   map[string][]notableEntry             // see NotableEntriesOf
	deletions map[string]map[int32][]serverlog.Line // by node and partition
}

// NewFinder returns the Finder of the run of failovers.
func NewFinder(failovers *failover.Finder) *Finder {
	return &Finder{
		Index: failovers.Index, Failovers: failovers, onsets: make(map[*checker.Anomaly]*Onset),
		notable: make(map[string][]notableEntry), deletions: make(map[string]map[int32][]serverlog.Line),
	}
}

// Onset is the interval in which one anomaly arose, from the last good observation to the first bad
// one. FirstBad.Node is the affected node.
type Onset struct {
	Part               int32 // -1: no single partition
	LastGood, FirstBad Sighting
	Nodes              []string          // all affected nodes, if there may be several
	Related            []Sighting        // other observations of the same data
	ActiveFault        *histories.Strike // the fault that FirstBad.Text mentions, or nil
	OnlyCitedFaults    bool              // the cause cites every fault that matters
	IsSplitBrain       bool              // Nodes all claimed to lead until the end
	Stop               *exits.Stop       // the stop that the anomaly reports or results from, or nil
	Summary            string            // extra text for the anomaly's explanation
}

// WithBoundsOf returns a copy of o that agrees with a stored location. The analysis of a whole run knows
// more than that of one anomaly, such as an earlier divergence, or logs that are no longer available.
func (o *Onset) WithBoundsOf(l *judge.Location) *Onset {
	agreeing := func(found Sighting, stored judge.Sighting) Sighting {
		own := found.ExportBound()
		own.AtNS = stored.AtNS // a stored location lacks it
		if stored.Text == "" || stored == own {
			return found
		}
		return Sighting{At: stored.AtMS * 1e6, Node: stored.Node, Text: stored.Text}
	}
	out := *o
	out.LastGood, out.FirstBad = agreeing(o.LastGood, l.Intact), agreeing(o.FirstBad, l.Damaged)
	if out.FirstBad != o.FirstBad {
		out.Nodes = l.Nodes
	}
	return &out
}

// Earlier returns the onset whose damage was seen first. Either may be nil.
func Earlier(a, b *Onset) *Onset {
	if a == nil || b != nil && b.FirstBad.precedes(a.FirstBad) {
		return b
	}
	return a
}

// Of locates an anomaly. It returns nil if the anomaly has neither a time nor a witness.
func (f *Finder) Of(a *checker.Anomaly) *Onset {
	o, known := f.onsets[a]
	if !known {
		o = f.Find(a)
		f.onsets[a] = o
	}
	return o
}

// Find is like Of, but keeps no result.
func (f *Finder) Find(a *checker.Anomaly) (o *Onset) {
	if o = f.queueOnset(a); o != nil {
		if a.Class == checker.LostWrite {
			f.narrowLoss(a, o)
		}
		return o
	}
	if IsAboutMissingData(a.Class) {
		o = f.missingOnset(a)
	}
	switch a.Class {
	case checker.ReplicaDivergence, checker.InconsistentOffsets:
		o = f.divergenceOnset(a)
	case checker.Duplicate:
		o = f.duplicateOnset(a)
	case checker.Stall, checker.StuckGroup:
		o = f.stallOnset(a)
	case checker.EarlyAck:
		o = f.earlyAckOnset(a)
	case checker.Invariant:
		o = f.violationOnset(a)
	}
	if o == nil {
		o = f.responseOnset(a)
	}
	if o == nil {
		o = f.witnessedOnset(a)
	}
	if o != nil && a.Class == checker.LostWrite {
		f.narrowLoss(a, o)
	}
	return o
}

// IsAboutMissingData reports whether the anomalies of a class are about messages that a client did not get.
func IsAboutMissingData(c checker.Class) bool {
	return slices.Contains([]checker.Class{
		checker.LostWrite, checker.RolledBackRead, checker.Unseen, checker.WeakAckLie, checker.PollSkip,
		checker.LostTransaction, checker.TornTransaction,
	}, c)
}

// Sighting is one timestamped observation, like judge.Sighting but with its time in ns. The zero
// value means that nothing was seen.
type Sighting struct {
	At         int64
	Node, Text string
	// answered is the time of the response, if At is that of the request. The request bounds the onset,
	// and the response places the observation in a timeline.
	answered int64
	Op       int64 // the index of the operation, if the text only restates it
	Logged   bool  // the text is an entry of the node's log
	Count    int   // how often such an entry occurs, if that was counted
}

// ShownAt returns the time of the response.
func (s Sighting) ShownAt() int64 { return max(s.At, s.answered) }

// Sightingf returns an observation of a node.
func Sightingf(at int64, node, format string, args ...any) Sighting {
	return Sighting{At: at, Node: node, Text: fmt.Sprintf(format, args...)}
}

// CompareByTime orders observations by the times of their requests.
func CompareByTime(a, b Sighting) int { return cmp.Compare(a.At, b.At) }

// Seen is false for the zero value.
func (s Sighting) Seen() bool { return s.Text != "" }

// precedes reports whether s was seen, and other was seen later or not at all.
func (s Sighting) precedes(other Sighting) bool {
	return s.Seen() && (!other.Seen() || s.At < other.At)
}

// Export returns the observation at the time of its response.
func (s Sighting) Export() judge.Sighting {
	return judge.Sighting{AtMS: s.ShownAt() / 1e6, AtNS: s.ShownAt(), Node: s.Node, Text: s.Text + wording.Repeats(s.Count)}
}

// ExportBound returns the observation at the time of its request, which bounds an onset.
func (s Sighting) ExportBound() judge.Sighting {
	out := judge.Sighting{AtMS: s.At / 1e6, AtNS: s.At, Node: s.Node, Text: s.Text}
	if s.Logged {
		out.Text = s.Node + " logged: " + s.Text
	}
	if response := wording.Seconds(s.ShownAt()); response != wording.Seconds(s.At) {
		out.Text += " (requested now, answered at " + response + ")"
	}
	return out
}
