// Package availability checks whether the system kept serving clients. It reports stall anomalies,
// and unseen anomalies for the probe messages that are sent after recovery. Other checkers accept a
// system that rejects every request; this one does not.
//
// The definitions are in cli/explain.yaml.
package availability

import (
	"context"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// minAttempts is the number of consecutive sends that must fail or get no response before a
// partition counts as stalled, unless they waited throughout the outage.
const minAttempts = 10

// noPartition is the partition of a stall of the whole cluster.
const noPartition = -1

// Span is a time span, in ns.
type Span struct{ From, Until int64 }

func (s Span) interval() intervals.Interval { return intervals.Between(s.From, s.Until) }

// Config says how long a system may be unavailable.
type Config struct {
	// Budget is the longest allowed outage: the time without an acknowledgement from a partition,
	// not counting the periods in Exempt.
	Budget time.Duration
	// Follower and Leader are tighter outage limits for a fault on a single node. Follower is how
	// long a leader may keep sends waiting while the fault affects a follower. Leader is the
	// failover timeout: how long new sends may fail while the leader is stopped. Unless both are
	// set, only Budget applies.
	Follower, Leader time.Duration
	// Exempt returns the exempt periods, in which faults allow a partition to be unavailable. They
	// may overlap. If it is nil, each fault is exempt while it is active, and for one Budget
	// afterwards.
	Exempt func(part int32) []Span
	// Serves requires a node that fully acknowledges sends to serve polls too. If it rejects them
	// for longer than Budget, that is a stall.
	Serves bool
}

// Checker checks availability.
//
// Result.Figures has the number of stalls, and:
//
//   - longest_gap_ms: the longest time without an acknowledgement, ok or weak, from any partition
//   - longest_quiet_gap_ms: the longest such time while no fault was active
type Checker struct{ cfg Config }

var _ checker.Checker = (*Checker)(nil)

// New returns the checker.
func New(cfg Config) *Checker { return &Checker{cfg: cfg} }

// Name implements checker.Checker.
func (*Checker) Name() string { return "availability" }

// Check reports outages that no fault explains. The verdict is Unknown if all sends were attempted
// in exempt periods, and the history does not record whether the cluster recovered after the
// faults.
func (c *Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run := recorded.Of(h)
	if ctx.Err() != nil {
		return checker.Result{Reason: "timed out while reading the history"}
	}
	cs := &checkState{run: run, cfg: &c.cfg, budget: int64(c.cfg.Budget), exemptions: c.cfg.Exempt}
	if cs.exemptions == nil {
		cs.exemptions = cs.defaultExemptions
	}
	recovery := cs.checkRecovery()
	attempted := false
	all := make([]int64, 0, len(run.Sends))
	parts := make([]*partition, len(run.Parts))
	for i, p := range run.Parts {
		parts[i] = cs.newPartition(p)
		all = append(all, parts[i].ackTimes...)
	}
	for _, p := range parts {
		attempted = cs.checkOutages(p, len(all) > 0) || attempted
		cs.checkProbes(p, len(all) > 0)
	}
	if c.cfg.Serves {
		cs.checkFailedPolls()
	}
	slices.Sort(all)
	longest, longestQuiet := longestGap(all, Span{0, run.LoadEnd}), int64(0)
	for _, w := range cs.quietPeriods() {
		longestQuiet = max(longestQuiet, longestGap(all, w))
	}
	if len(run.Sends) == 0 {
		cs.findings.AddInconclusive("no send was attempted")
	} else if !attempted && !recovery {
		cs.findings.AddInconclusive("no send was attempted outside faults, and no recovery was recorded")
	}
	cs.findings.SetMetric("longest_gap_ms", float64(longest)/1e6)
	cs.findings.SetMetric("longest_quiet_gap_ms", float64(longestQuiet)/1e6)
	return cs.findings.Result()
}

// checkState is the state of one call of Check.
type checkState struct {
	run        *recorded.Run
	cfg        *Config
	budget     int64
	exemptions func(part int32) []Span
	findings   finding.Set
}

func (cs *checkState) reportStall(part int32, witnesses []int64, format string, args ...any) {
	cs.findings.Addf(checker.Anomaly{Class: checker.Stall, Part: part, Witnesses: witnesses}, format, args...)
}

// checkRecovery reports a stall if the cluster did not become healthy after the last fault was
// healed. The harness records that outcome in a recovery note. It returns false if the history has
// no such note.
func (cs *checkState) checkRecovery() bool {
	found := false
	for i := range cs.run.Events.Notes {
		n := &cs.run.Events.Notes[i]
		if n.Note != histories.NoteRecovery {
			continue
		}
		found = true
		if n.Err == "" {
			cs.checkDelayedScans(n)
			continue
		}
		cs.reportStall(noPartition, []int64{n.Index},
			"the cluster had not recovered by %s, although all faults were healed: %s",
			histories.Seconds(n.Time), n.Err)
	}
	return found
}

// disruptiveFaults returns the injected faults that can keep clients from being served.
func (cs *checkState) disruptiveFaults() []histories.Strike {
	return slices.DeleteFunc(cs.run.Events.Struck(), func(s histories.Strike) bool {
		return !s.DisturbsNodes() && !s.Has(histories.SelectsClients)
	})
}

// quietPeriods returns the periods of the workload in which no fault was active.
func (cs *checkState) quietPeriods() []Span {
	var quiet []Span
	at := int64(0)
	for _, f := range cs.disruptiveFaults() { // in order of injection
		if f.From > at {
			quiet = append(quiet, Span{at, min(f.From, cs.run.LoadEnd)})
		}
		at = max(at, f.To)
	}
	quiet = append(quiet, Span{at, cs.run.LoadEnd})
	return slices.DeleteFunc(quiet, func(w Span) bool { return w.From > w.Until })
}

// defaultExemptions returns the active period of each fault, extended by one budget.
func (cs *checkState) defaultExemptions(int32) []Span {
	var all []Span
	for _, f := range cs.disruptiveFaults() {
		all = append(all, Span{f.From, min(f.To, recorded.Never-cs.budget) + cs.budget})
	}
	return all
}

// longestGap returns the longest part of w that contains none of the sorted times.
func longestGap(times []int64, w Span) int64 {
	longest, last := int64(0), w.From
	for _, t := range times {
		if w.From <= t && t <= w.Until {
			longest, last = max(longest, t-last), t
		}
	}
	return max(longest, w.Until-last)
}
