// Package availability checks whether the system kept serving clients. It finds stall, and unseen
// for the messages that probe the system after the recovery. Other checkers accept a system that
// refuses every request; this one does not.
//
// The definitions are in docs/anomalies.md.
package availability

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// minAttempts is how many sends a partition must have refused or left open in a row before it
// counts as stalled.
const minAttempts = 10

// noPart is the partition of a stall of the whole cluster.
const noPart = -1

// Span is a time span, in ns.
type Span struct{ From, Until int64 }

// Config says how long a system may be unavailable.
type Config struct {
	// Budget is the longest time without an acknowledgement from a partition, not counting the
	// times in Excused.
	Budget time.Duration
	// Follower is how long a leader may keep sends waiting while one follower is struck. Leader is
	// how long new sends may fail while only the leader is stopped. Unless both are set, only
	// Budget applies.
	Follower, Leader time.Duration
	// Excused returns when faults excuse that a partition acknowledges nothing. The spans may
	// overlap. nil: while any fault is on, and for one Budget after it.
	Excused func(part int32) []Span
	// Serves: a node that acknowledges sends as promised must also answer polls. If it refuses them
	// for longer than Budget, that is a stall.
	Serves bool
}

// Checker checks availability.
//
// Figures: the number of stalls; longest_gap_ms: the longest time without an acknowledgement, ok or
// weak, from any partition; longest_quiet_gap_ms: the same while no fault was on.
type Checker struct{ cfg Config }

var _ checker.Checker = (*Checker)(nil)

// New returns the checker.
func New(cfg Config) *Checker { return &Checker{cfg: cfg} }

// Name implements checker.Checker.
func (*Checker) Name() string { return "availability" }

// Check implements checker.Checker. The verdict is Unknown if faults excuse all times at which
// sends were tried, and the history has no note about the recovery.
func (c *Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	v := recorded.Of(h)
	if ctx.Err() != nil {
		return checker.Result{Reason: "timed out while reading the history"}
	}
	j := &judge{v: v, cfg: &c.cfg, budget: int64(c.cfg.Budget), excused: c.cfg.Excused}
	if j.excused == nil {
		j.excused = j.struck
	}
	recovery := j.recovery()
	tried := false
	all := make([]int64, 0, len(v.Sends))
	parts := make([]*part, len(v.Parts))
	for i, p := range v.Parts {
		parts[i] = j.part(p)
		all = append(all, parts[i].acks...)
	}
	for _, p := range parts {
		tried = j.silences(p, len(all) > 0) || tried
		j.probes(p, len(all) > 0)
	}
	if c.cfg.Serves {
		j.refusals()
	}
	slices.Sort(all)
	longest, longestQuiet := longestGap(all, Span{0, v.LoadEnd}), int64(0)
	for _, w := range j.windows() {
		longestQuiet = max(longestQuiet, longestGap(all, w))
	}
	if len(v.Sends) == 0 {
		j.set.Undecided("no send was attempted")
	} else if !tried && !recovery {
		j.set.Undecided("no send was attempted outside faults, and no recovery was recorded")
	}
	j.set.Figure("longest_gap_ms", float64(longest)/1e6)
	j.set.Figure("longest_quiet_gap_ms", float64(longestQuiet)/1e6)
	return j.set.Result()
}

// judge is one check.
type judge struct {
	v       *recorded.Run
	cfg     *Config
	budget  int64
	excused func(part int32) []Span
	set     finding.Set
}

// recovery reports what the harness noted about the recovery at the end, and whether it noted
// anything.
func (j *judge) recovery() bool {
	noted := false
	for i := range j.v.Events.Notes {
		n := &j.v.Events.Notes[i]
		if n.Note != histories.NoteRecovery {
			continue
		}
		noted = true
		if n.Err == "" {
			j.putOff(n)
			continue
		}
		j.set.Add(checker.Anomaly{
			Class: checker.Stall, Part: noPart, Witnesses: []int64{n.Index},
			Explanation: fmt.Sprintf("the cluster had not recovered by %s, although all faults were healed: %s", histories.Seconds(n.Time), n.Err),
		})
	}
	return noted
}

// faults returns the injected faults that can keep clients from being served.
func (j *judge) faults() []histories.Strike {
	return slices.DeleteFunc(j.v.Events.Struck(), func(s histories.Strike) bool {
		return !s.DisturbsNodes() && !s.Has(histories.SelectsClients)
	})
}

// windows returns the times within the load at which no fault was on.
func (j *judge) windows() []Span {
	var quiet []Span
	at := int64(0)
	for _, f := range j.faults() { // in order of injection
		if f.From > at {
			quiet = append(quiet, Span{at, min(f.From, j.v.LoadEnd)})
		}
		at = max(at, f.To)
	}
	quiet = append(quiet, Span{at, j.v.LoadEnd})
	return slices.DeleteFunc(quiet, func(w Span) bool { return w.From > w.Until })
}

// struck returns the times at which a fault was on, each with one budget after it.
func (j *judge) struck(int32) []Span {
	var all []Span
	for _, f := range j.faults() {
		all = append(all, Span{f.From, min(f.To, recorded.Never-j.budget) + j.budget})
	}
	return all
}

// longestGap returns the longest time within w without any of the events at.
func longestGap(at []int64, w Span) int64 {
	longest, last := int64(0), w.From
	for _, t := range at {
		if w.From <= t && t <= w.Until {
			longest, last = max(longest, t-last), t
		}
	}
	return max(longest, w.Until-last)
}
