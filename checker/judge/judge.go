// Package judge decides the verdict on a recorded run. It runs the checkers, applies the
// configuration's exemptions, and verifies that the history has enough evidence to be conclusive.
//
// It does no I/O and is independent of any cluster, workload or fault. Rules specify the evidence
// that a workload's history must contain, and the history records the impact of each fault.
package judge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/retention"
	"github.com/assay-project/assay/checker/stepdown"
	"github.com/assay-project/assay/histories"
)

// Rules specify how to check the histories of a workload.
type Rules struct {
	Checkers []checker.Checker
	Evidence Evidence
	// Permits returns why the load itself causes an anomaly, so that no configuration can prevent
	// it. Empty: it does not. nil: the load causes none.
	Permits func(a *checker.Anomaly) string
}

// Evidence specifies the minimum that a conclusive history contains.
type Evidence struct {
	// Load are the functions of the load, whose ops are counted in the summary. nil: all but the
	// final reads and scans.
	Load []string
	// Acknowledged are the functions that must succeed at least once. nil: any op of the load must.
	// Empty but not nil: none must.
	Acknowledged []string
	// Answered are the functions that must succeed at least once if they were tried.
	Answered []string
	// Spread: the load uses every partition that the run has.
	Spread bool
	// NoEnds: the verdict does not depend on where partitions end, so final reads and scans are not
	// required.
	NoEnds bool
}

// Input is a recorded run, with everything that is needed to check it.
type Input struct {
	History histories.Reader
	// Rules returns the workload's rules for the given guarantees. If nil, the verdict is unknown.
	Rules func(contract.Terms) Rules
	// Promise holds the guarantees of the configuration under test. Its zero value allows no anomaly.
	Promise contract.Promise
	// NoScans means that the system cannot read individual replicas, so scans are not required.
	NoScans bool
	// NodeEvents are the nodes' event logs; nil: none were kept, or History has them packed.
	NodeEvents []histories.NodeEvent
	// Expected describes the planned run, or is nil if that is unknown.
	Expected *Expected
	// Faults are the planned faults, as on the command line. nil: those in the history.
	Faults []string
	// Swarm: the faults were drawn at random, so some may have had no effect.
	Swarm bool
	// Timeout bounds the checkers together; 0: only ctx does.
	Timeout time.Duration
	// Err is the error of the run, or why the history cannot be trusted; nil: none.
	Err error
	// Interrupted: the run ended early. A note in the history has the same effect.
	Interrupted bool
	// Together: the checkers may run at the same time. Progress, unless it is nil, is then told how
	// many of them are done.
	Together bool
	Progress func(done, all int)
}

// Judgement is the result of checking a run.
type Judgement struct {
	Exit        int
	Interrupted bool
	Error       string   // of the harness, in one line; empty: none
	Unknown     []string // why nothing can be concluded; empty unless the verdict is unknown
	Reasons     []Reason // the distinct codes of Unknown, or the code of Error
	Incomplete  []string // inconclusive checks, if the verdict is not unknown
	Anomalies   []AnomalySummary
	Ops         histories.OpCounts // of the load, not of the final reads
	Ladder      []Rung             // see Summary
	Strength    Strength
	Faults      []FaultRecord
	Contract    contract.Contract
	Report      checker.Report
	Checkers    []checker.Checker // the checkers that ran
	CheckTime   time.Duration

	// Gaps are the codes of everything that was inconclusive, whatever the verdict.
	Gaps []Reason

	waitingFor string // see Summary

	sends      histories.OpCounts // see Summary
	facts      *facts
	exemptions []ExemptionUse
	unlisted   []string // why some anomalies could not be decided
	txns       *TxnSummary
	witnesses  map[int64]*TxnWitness // by transaction number
}

// Permits reports whether one anomaly of the Report is permitted, and why. The Judgement must come
// from Judge.
func (j *Judgement) Permits(a *checker.Anomaly) (bool, string) {
	if r := j.facts.rule(a); r.Status == losses.Allowed {
		return true, r.Exemption.String()
	}
	return false, ""
}

// Exemption combines Permits and Doubts, and returns the reason as data. As in AnomalySummary,
// doubtful implies permitted.
func (j *Judgement) Exemption(a *checker.Anomaly) (why contract.Exemption, permitted, doubtful bool) {
	r := j.facts.rule(a)
	return r.Exemption, r.Status != losses.Forbidden, r.Status == losses.Unspecified
}

// Doubts reports whether one anomaly of the Report is covered only by a doubtful permit, and why.
func (j *Judgement) Doubts(a *checker.Anomaly) (bool, string) {
	if r := j.facts.rule(a); r.Status == losses.Unspecified {
		return true, r.Exemption.String()
	}
	return false, ""
}

// Verdict is the name of the exit code's verdict.
func (j *Judgement) Verdict() string { return VerdictName(j.Exit) }

// Fill puts the judgement into s, and leaves the fields that it does not know.
func (j *Judgement) Fill(s *Summary) {
	s.Verdict, s.Exit, s.Interrupted = j.Verdict(), j.Exit, j.Interrupted
	s.Error, s.Unknown, s.Incomplete = j.Error, append([]string{}, j.Unknown...), append([]string{}, j.Incomplete...)
	s.Anomalies = append([]AnomalySummary{}, j.Anomalies...)
	s.Ops, s.Ladder, s.CheckMS = j.Ops, j.Ladder, j.CheckTime.Milliseconds()
	s.Faults, s.Reasons = append([]FaultRecord{}, j.Faults...), slices.Clone(j.Reasons)
	s.Strength, s.Protected, s.Sends = j.Strength, nil, j.sends
	if n := j.Strength.Acknowledged; n > 0 {
		s.Protected = new(float64(j.Strength.Protected) / float64(n))
	}
	s.WaitingFor = j.waitingFor
	s.Rules, s.Transactions, s.Exemptions = nil, j.txns, j.exemptions
	if j.facts != nil {
		s.Losses, s.LossesOmitted = lossRecords(j.facts.losses)
	}
	for i := range j.Report.Results {
		s.Rules = append(s.Rules, j.Report.Results[i].Result.Rules...)
	}
}

// Judge runs the checkers on a history, and decides the verdict under the contract. The exit code
// is the first of these that applies:
//
//   - 1: the harness had an error;
//   - 3: an anomaly is forbidden;
//   - 2: an anomaly is unspecified, a checker could not decide, a final read or scan is missing, or
//     the run was interrupted;
//   - 4: there are anomalies, all of them permitted;
//   - 2: the run is inconclusive: it was idle, nothing was acknowledged, or a fault had no effect;
//   - 0: otherwise.
func Judge(ctx context.Context, in Input) Judgement {
	start := time.Now()
	if in.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, in.Timeout)
		defer cancel()
	}
	run := recorded.Of(in.History) // all checkers share one run, and so one end state
	if why := run.Events.Broken(); why != "" && in.Err == nil {
		in.Err = errors.New("the test environment failed: " + why)
	}
	if in.NodeEvents != nil {
		run = run.WithNodes(in.NodeEvents)
	}
	k, terms := in.Promise.After(contract.FactsOf(run.Events))
	terms.Silence, terms.Unserved = in.Promise.Silence(run.Events), in.Promise.Unserved(run.Events)
	var rules Rules
	if in.Rules != nil {
		rules = in.Rules(terms)
	}
	if limit := in.Promise.StepsDown; limit > 0 && len(rules.Checkers) > 0 {
		rules.Checkers = append(slices.Clip(rules.Checkers), stepdown.New(limit))
	}
	if r := in.Promise.Retention; r.Removes {
		rules.Checkers = append(slices.Clip(rules.Checkers), retention.New(run, r, in.Promise.Groups))
		run = run.Retained()
	}
	if in.Promise.Compacts {
		run = run.Compacted()
	}
	if run.NodeLog() != nil && (in.NodeEvents != nil || run.Nodes == nil) && in.Promise.Invariants != nil {
		rules.Checkers = append(slices.Clip(rules.Checkers), in.Promise.Invariants(in.NodeEvents))
	}
	ev := collect(run, rules.Evidence)
	j := Judgement{
		Contract: k, Checkers: rules.Checkers, Report: in.check(ctx, run, rules.Checkers), Faults: ev.faults, Ops: ev.ops, Ladder: ladder(run),
		Interrupted: in.Interrupted || run.Events.Interrupted(),
	}
	j.facts = newFacts(run, &in.Promise, &rules, &j)
	j.describeTxns(run.Whole())
	forbidden := j.decide()
	j.Strength = j.strength()
	undecided, empty := j.gaps(&ev, &in)
	reasons := append(append([]string{}, undecided...), empty...)
	j.Exit = ExitValid
	switch {
	case in.Err != nil:
		j.Exit, j.Error, j.Reasons = ExitError, OneLine(in.Err), reasonsOf(in.Err)
		if ev.invoked == 0 {
			reasons = nil // nothing was tried, so other reasons add nothing
		}
	case forbidden:
		j.Exit = ExitInvalid
	case len(undecided) > 0:
		j.Exit = ExitUnknown
	case len(j.Anomalies) > 0:
		j.Exit = ExitPermitted
	case len(empty) > 0:
		j.Exit = ExitUnknown
	}
	if j.Exit == ExitUnknown {
		j.Unknown, j.Reasons = reasons, ev.reasons
		reasons = nil
	}
	j.Incomplete = append(reasons, ev.beside(&in, rules.Checkers)...)
	j.Gaps, j.sends = ev.reasons, ev.awaited
	j.waitingFor = waitingFor(run.Events)
	j.CheckTime = time.Since(start)
	return j
}

// gaps returns why anomalies may have been missed or misjudged, and why the run proves nothing.
func (j *Judgement) gaps(ev *evidence, in *Input) (undecided, empty []string) {
	for i := range j.Anomalies {
		if a := &j.Anomalies[i]; a.Doubtful {
			undecided = append(undecided, fmt.Sprintf("%d %s may or may not be allowed: %s", a.Count, a.Class, a.Why))
		}
	}
	undecided = append(ev.coded(ReasonUnspecified, undecided...), j.undecided(ev)...)
	undecided = append(undecided, ev.coded(ReasonNoFaultEffect, unreachedData(ev.run.Events)...)...)
	empty = ev.emptiness(in, j.Interrupted)
	if !j.Interrupted && !in.NoScans {
		unscanned := ev.coded(ReasonMissingEvidence, ev.unscanned(in.Promise.Groups)...)
		if ev.unwell() == "" { // or else a node may be away, as the contract permits
			undecided = append(undecided, unscanned...)
		} else {
			empty = append(empty, unscanned...)
		}
	}
	if !j.Interrupted && in.Expected != nil {
		undecided = append(undecided, ev.coded(ReasonMissingEvidence, ev.unnoted(in)...)...)
	}
	return undecided, empty
}

// OneLine returns the text of an error in one line, also if it joins several errors.
func OneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// decide rules on every anomaly, sums them up by class and ruling, and reports whether any is forbidden.
func (j *Judgement) decide() (forbidden bool) {
	type key struct {
		class  checker.Class
		status losses.Status
	}
	at := make(map[key]int)
	listed := make(map[checker.Class]int)
	for a := range j.Report.All() {
		r := j.facts.rule(a)
		k := key{a.Class, r.Status}
		if _, known := at[k]; !known {
			at[k] = len(j.Anomalies)
			j.Anomalies = append(j.Anomalies, AnomalySummary{
				Class: a.Class, Permitted: r.Status != losses.Forbidden, Doubtful: r.Status == losses.Unspecified,
				Witnesses: append([]int64{}, a.Witnesses...), Explanation: withRuling(a.Explanation, r),
				Why: r.Exemption.String(), Exemption: r.Exemption,
				FollowsLoss: slices.Contains(j.facts.declared, a.Class), Transactions: j.TxnsOf(a),
			})
		}
		j.Anomalies[at[k]].Count++
		listed[a.Class]++
		if r.Status == losses.Forbidden {
			forbidden = true
		} else {
			j.exemptions = countExemption(j.exemptions, r.Exemption.Name, r.Exemption.Source, a.Class, 1)
		}
	}
	slices.SortStableFunc(j.Anomalies, CompareAnomalies)
	// A checker may count more anomalies than it lists. Any of the others may be forbidden.
	for i := range j.Anomalies {
		s := &j.Anomalies[i]
		n := j.Report.Count(s.Class) - listed[s.Class]
		s.Count += int64(n)
		listed[s.Class] += n
		if n > 0 && s.Permitted {
			j.unlisted = append(j.unlisted, fmt.Sprintf("%d %s may or may not be allowed: their checker did not list them", n, s.Class))
		}
	}
	j.follow()
	return forbidden
}

func withRuling(explanation string, r ruling) string {
	switch {
	case r.Status == losses.Allowed:
		return fmt.Sprintf("%s. Allowed: %s", explanation, r.Exemption)
	case r.Status == losses.Unspecified:
		return fmt.Sprintf("%s. Unspecified: %s", explanation, r.Exemption)
	case r.Denied != "":
		return fmt.Sprintf("%s. No exemption applies: %s", explanation, r.Denied)
	}
	return explanation
}

// undecided returns why anomalies may have been missed.
func (j *Judgement) undecided(ev *evidence) []string {
	reasons := append(j.Report.Reasons(), j.unlisted...)
	for i := range j.Report.Results {
		if n := &j.Report.Results[i]; n.Result.Verdict == checker.Invalid && n.Result.Reason != "" {
			reasons = append(reasons, n.Name+": "+n.Result.Reason)
		}
	}
	if len(j.Report.Results) == 0 {
		reasons = append(reasons, "no checker ran on the history")
	}
	reasons = ev.coded(ReasonUndecided, reasons...)
	if j.Interrupted {
		reasons = append(reasons, ev.coded(ReasonInterrupted, ev.interruption())...)
	}
	if ev.unwell() != "" && j.Report.Count(checker.Stall) == 0 {
		reasons = append(reasons, ev.coded(ReasonNotRecovered, "the cluster did not recover after the faults: "+ev.unwell())...)
	}
	return append(reasons, ev.coded(ReasonMissingEvidence, ev.missing(j.Interrupted)...)...)
}
