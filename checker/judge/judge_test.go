package judge_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// Violations sort before allowed anomalies, and losses before their consequences.
func TestCompareAnomalies(t *testing.T) {
	order := []judge.AnomalySummary{
		{Class: checker.LostWrite}, {Class: checker.Duplicate}, {Class: checker.Nonlinearizable}, {Class: "unheard-of"},
		{Class: checker.LostWrite, Permitted: true}, {Class: checker.InconsistentOffsets, Permitted: true},
	}
	for i := range order {
		for j := range order {
			require.Equal(t, cmp.Compare(i, j), cmp.Compare(judge.CompareAnomalies(order[i], order[j]), 0), "%v %v", order[i], order[j])
		}
	}
}

func TestEarlyFailureReportsOnlyTheError(t *testing.T) {
	got := judgeWith(judge.Input{History: histories.History{}, Promise: retryingConfig().Promise(), Err: errors.Join(errors.New("no engine"), errors.New("no log"))}, reportsValid, reportsUnknown)
	require.Equal(t, judge.ExitError, got.Exit)
	require.Equal(t, "no engine; no log", got.Error)
	require.Empty(t, append(got.Unknown, got.Incomplete...))
}

// Exit codes have the precedence 1 > 3 > 2 > 4 > 0. Allowed anomalies do not excuse a run that
// tested too little.
func TestExitCodePrecedence(t *testing.T) {
	for i := range 1 << 6 {
		has := func(bit int) bool { return i>>bit&1 == 1 }
		failed, forbidden, undecided, interrupted, permitted, untested := has(0), has(1), has(2), has(3), has(4), has(5)
		b := validHistory()
		if untested {
			b.nemesis(histories.Inject, "slow", "n2", "")
			b.nemesis(histories.Heal, "slow", "n2", "")
		}
		in := judge.Input{History: b.h, Promise: retryingConfig().Promise(), Interrupted: interrupted}
		checkers := []checker.Checker{reportsValid}
		if failed {
			in.Err = errors.New("no space left")
		}
		if forbidden {
			checkers = append(checkers, reportsPhantom)
		}
		if undecided {
			checkers = append(checkers, reportsUnknown)
		}
		if permitted {
			checkers = append(checkers, reportsDuplicate)
		}
		want := judge.ExitValid
		switch {
		case failed:
			want = judge.ExitError
		case forbidden:
			want = judge.ExitInvalid
		case undecided || interrupted || untested:
			want = judge.ExitUnknown
		case permitted:
			want = judge.ExitPermitted
		}
		got := judgeWith(in, checkers...)
		require.Equal(t, want, got.Exit, "failed %v, forbidden %v, undecided %v, interrupted %v, permitted %v, untested %v", failed, forbidden, undecided, interrupted, permitted, untested)
		require.Equal(t, failed, got.Error != "")
		require.Equal(t, want == judge.ExitUnknown, len(got.Unknown) > 0, "%v", got.Unknown)
		require.Equal(t, want != judge.ExitUnknown && (undecided || interrupted || untested), len(got.Incomplete) > 0, "incomplete checks: %v", got.Incomplete)
		require.Equal(t, interrupted, got.Interrupted)
		var s judge.Summary
		got.Fill(&s)
		require.Equal(t, want, s.Exit)
		require.Equal(t, judge.VerdictName(want), s.Verdict)
		require.NotNil(t, s.Anomalies)
		require.NotNil(t, s.Unknown)
		require.NotNil(t, s.Incomplete)
		require.NotNil(t, s.Faults)
	}
}

// An allowed stall explains the missing scan of a node that stays down, but of no other.
func TestAllowedStallNeedsScansOfTheNodesThatRespond(t *testing.T) {
	mayStall := contract.Promise{Groups: 1, Permitted: func(contract.Facts) []contract.Permit {
		return contract.Permits(checker.Stall, "it may stay down", []contract.Span{{Until: histories.Never, StallReason: contract.StallReason{Node: "n2"}}})
	}}
	for unscanned, want := range map[string]int{"n2": judge.ExitPermitted, "n1": judge.ExitUnknown} {
		b := validHistory()
		b.h = withoutOps(b.h, func(op *histories.Op) bool {
			return op.Fault == histories.NoteRecovery || op.F == histories.Scan && op.Node == unscanned
		})
		b.nemesis(histories.Note, histories.NoteAway, "n2", "")
		b.nemesis(histories.Note, histories.NoteRecovery, "", "")
		b.setLastError("not healthy after 1m0s: n2 does not respond")
		stall := checker.Anomaly{Class: checker.Stall, Part: -1, Witnesses: []int64{int64(len(b.h) - 1)}}
		got := judgeWith(judge.Input{History: renumber(b.h), Promise: mayStall}, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{stall}})
		require.Equal(t, want, got.Exit, "%s: %v %v", unscanned, got.Unknown, got.Anomalies)
		require.Equal(t, []string{"no complete scan of partition 0 on " + unscanned}, append(got.Unknown, got.Incomplete...))
		require.Contains(t, got.Gaps, judge.ReasonMissingEvidence)
	}
}

func TestWorseExit(t *testing.T) {
	order := []int{0, 4, 2, 3, 1}
	for i, a := range order {
		for j, b := range order {
			require.Equal(t, order[max(i, j)], judge.WorseExit(a, b))
		}
	}
	require.Equal(t, 99, judge.WorseExit(99, 3), "an unrecognized exit code counts as an error")
	for exit, name := range map[int]string{0: "valid", 1: "error", 2: "unknown", 3: "invalid", 4: "permitted", 99: "error", -1: "error"} {
		require.Equal(t, name, judge.VerdictName(exit))
	}
}

// Each kind of missing evidence turns a valid verdict into unknown, with a reason.
func TestRunsWithoutEvidenceAreInconclusive(t *testing.T) {
	require.Equal(t, judge.ExitValid, judgeWith(judge.Input{History: validHistory().h}, reportsValid).Exit)
	without := func(f string) *historyBuilder {
		b := &historyBuilder{}
		for _, op := range validHistory().h {
			if op.F != f {
				op.Index = int64(len(b.h))
				b.h = append(b.h, op)
			}
		}
		return b
	}
	for name, c := range map[string]struct {
		in         judge.Input
		checkers   []checker.Checker
		wantReason string
	}{
		"no checker":   {in: judge.Input{History: validHistory().h}, wantReason: "no checker ran on the history"},
		"undecided":    {in: judge.Input{History: validHistory().h}, checkers: []checker.Checker{reportsValid, reportsUnknown}, wantReason: "stub: out of time"},
		"idle":         {in: judge.Input{History: histories.History{}}, checkers: []checker.Checker{reportsValid}, wantReason: "idle: no operation was invoked"},
		"interrupted":  {in: judge.Input{History: validHistory().h, Interrupted: true}, checkers: []checker.Checker{reportsValid}, wantReason: "interrupted"},
		"out of time":  {in: judge.Input{History: validHistory().h, Timeout: time.Nanosecond}, checkers: []checker.Checker{reportsValid}, wantReason: "timed out before the check started"},
		"planned only": {in: judge.Input{History: validHistory().h, Faults: []string{"kill", "pause:leader"}}, checkers: []checker.Checker{reportsValid}, wantReason: "the pause:leader fault had no effect"},
		"no ok": {in: judge.Input{History: func() histories.History {
			b := &historyBuilder{}
			b.send(histories.Weak, 10, 0)
			b.send(histories.Info, 11, 0)
			b.read(histories.Final, "n1", 1000, 10)
			return b.h
		}()}, checkers: []checker.Checker{reportsValid}, wantReason: "no send was acknowledged"},
		"few ok": {in: judge.Input{History: func() histories.History {
			b := &historyBuilder{}
			b.send(histories.OK, 10, 0)
			for i := range int64(200) {
				b.send(histories.Fail, 20+i, 0)
			}
			b.read(histories.Final, "n1", 1000, 10)
			return b.h
		}()}, checkers: []checker.Checker{reportsValid}, wantReason: "only 1 of 201 sends were acknowledged"},
		"no final read": {in: judge.Input{History: func() histories.History {
			b := without(histories.Final)
			return slices.DeleteFunc(b.h, func(op histories.Op) bool { return op.F == histories.Scan })
		}()}, checkers: []checker.Checker{reportsValid}, wantReason: "no final read of partition 0"},
		"the leader's scan only": {in: judge.Input{History: without(histories.Final).h}, checkers: []checker.Checker{reportsValid}, wantReason: "only the scan of its leader"},
		"a replica that was not scanned": {in: judge.Input{History: slices.DeleteFunc(validHistory().h, func(op histories.Op) bool {
			return op.F == histories.Scan && op.Node == "n2"
		})}, checkers: []checker.Checker{reportsValid}, wantReason: "no complete scan of partition 0 on n2"},
		"group members not recorded": {in: judge.Input{Promise: asyncConfig().Promise(), History: slices.DeleteFunc(validHistory().h, func(op histories.Op) bool {
			return op.Fault == histories.NoteGroup || op.F == histories.Scan
		})}, checkers: []checker.Checker{reportsValid}, wantReason: "the members of replication group 0 were not recorded"},
		"final read cut short": {in: judge.Input{History: func() histories.History {
			b := without(histories.Scan)
			for i := range b.h {
				if b.h[i].F == histories.Final {
					b.h[i].HW = 3
				}
			}
			return b.h
		}()}, checkers: []checker.Checker{reportsValid}, wantReason: "no final read of partition 0"},
		"final read with a gap": {in: judge.Input{History: func() histories.History {
			b := without(histories.Scan)
			for i := range b.h {
				if b.h[i].F == histories.Final {
					b.h[i].From = 1 // no read starts at offset 0
				}
			}
			return b.h
		}()}, checkers: []checker.Checker{reportsValid}, wantReason: "no final read of partition 0"},
		"final read without an end": {in: judge.Input{History: func() histories.History {
			b := without(histories.Scan)
			for i := range b.h {
				if b.h[i].F == histories.Final {
					b.h[i].HW = histories.Unset
				}
			}
			return b.h
		}()}, checkers: []checker.Checker{reportsValid}, wantReason: "no final read of partition 0"},
		"no effect": {in: judge.Input{History: func() histories.History {
			b := validHistory()
			b.nemesis(histories.Inject, "partition:leader/alone", "n1", "")
			b.nemesis(histories.Heal, "partition:leader/alone", "n1", "")
			b.setLastError("0 packets dropped")
			return b.h
		}()}, checkers: []checker.Checker{reportsValid}, wantReason: "the partition:leader/alone fault had no effect: 0 packets dropped"},
		"interruption in the history": {in: judge.Input{History: func() histories.History {
			b := validHistory()
			b.nemesis(histories.Note, histories.NoteInterrupted, "", "")
			return b.h
		}()}, checkers: []checker.Checker{reportsValid}, wantReason: "the run was interrupted"},
		"not recovered": {in: judge.Input{History: func() histories.History {
			b := validHistory()
			b.nemesis(histories.Note, histories.NoteRecovery, "", "")
			b.setLastError("unhealthy after 60s: no leader")
			return b.h
		}()}, checkers: []checker.Checker{reportsValid}, wantReason: "no leader"},
	} {
		got := judgeWith(c.in, c.checkers...)
		require.Equal(t, judge.ExitUnknown, got.Exit, name)
		require.Contains(t, fmt.Sprint(got.Unknown), c.wantReason, name)
	}
}

// If one injection of a fault had an effect, its other injections need not have one.
func TestOneEffectiveInjectionIsEnough(t *testing.T) {
	b := validHistory()
	b.nemesis(histories.Inject, "kill", "n1", "")
	b.nemesis(histories.Heal, "kill", "n1", "")
	got := judgeWith(judge.Input{History: b.h, Faults: []string{"kill"}}, reportsValid)
	require.Equal(t, judge.ExitValid, got.Exit)
	require.Len(t, got.Faults, 2)
}

// A history without a manifest is checked against the zero guarantee.
func TestZeroGuaranteeForbidsEveryAnomaly(t *testing.T) {
	require.Equal(t, judge.ExitPermitted, judgeWith(judge.Input{History: validHistory().h, Promise: retryingConfig().Promise()}, reportsDuplicate).Exit)
	require.Equal(t, judge.ExitInvalid, judgeWith(judge.Input{History: validHistory().h}, reportsDuplicate).Exit)
}

// A workload exempts only the anomalies that it causes itself.
func TestWorkloadExemptions(t *testing.T) {
	for reason, want := range map[string]int{"the workload sends twice": judge.ExitPermitted, "": judge.ExitInvalid} {
		permits := func(a *checker.Anomaly) string {
			if a.Class == checker.Duplicate {
				return reason
			}
			return ""
		}
		check := func(checkers ...checker.Checker) judge.Judgement {
			return judge.Judge(t.Context(), judge.Input{History: validHistory().h, Rules: func(t contract.Terms) judge.Rules {
				r := logRules(checkers...)(t)
				r.Permits = permits
				return r
			}})
		}
		got := check(reportsDuplicate)
		require.Equal(t, want, got.Exit)
		require.Equal(t, reason, got.Anomalies[0].Why)
		require.Equal(t, judge.ExitInvalid, check(reportsDuplicate, reportsPhantom).Exit)
	}
}

// A checker lists a limited number of anomalies, but the summary has the full count.
func TestSummaryCountsUnlistedAnomalies(t *testing.T) {
	many := stubChecker{
		Verdict: checker.Invalid, Figures: map[string]float64{"duplicate": 5000},
		Anomalies: []checker.Anomaly{{Class: checker.Duplicate, Explanation: "a", Witnesses: []int64{3}}, {Class: checker.Duplicate, Explanation: "b"}},
	}
	got := judgeWith(judge.Input{History: validHistory().h, Promise: retryingConfig().Promise()}, many, reportsPhantom)
	require.Equal(t, []checker.Class{checker.Phantom, checker.Duplicate}, []checker.Class{got.Anomalies[0].Class, got.Anomalies[1].Class}, "violations come first")
	require.EqualValues(t, 5000, got.Anomalies[1].Count)
	require.Equal(t, []int64{3}, got.Anomalies[1].Witnesses)
	require.Contains(t, got.Anomalies[1].Explanation, "a. Allowed: a retry after a lost response")
	require.Equal(t, histories.OpCounts{OK: 2}, got.Ops, "final reads are not counted")
}

// However many losses a fault explains, they do not mask one that it cannot have caused.
func TestAllowedLossesDoNotMaskAViolation(t *testing.T) {
	b := &historyBuilder{}
	inGroup1 := func(ops int) {
		for i := range ops {
			b.h[len(b.h)-1-i].Part = 1
		}
	}
	b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
	b.nemesis(histories.Note, histories.NoteGroup, "n3,n4", "led by n3 at epoch 1")
	inGroup1(1)
	for i := range int64(3000) {
		b.send(histories.OK, 10+i, i)
	}
	b.send(histories.OK, 9999, 0)
	inGroup1(2)
	b.nemesis(histories.Inject, "wipe:leader", "n1", "")
	b.nemesis(histories.Note, histories.NotePromote, "n2", promotionText(histories.Promote{Epoch: 2, Forced: true}))
	b.nemesis(histories.Heal, "wipe:leader", "n1", "wiped")
	b.nemesis(histories.Note, histories.NoteLeader, "n2", "")
	b.read(histories.Final, "n2", 100_000)
	b.read(histories.Final, "n3", 100_001)
	inGroup1(2)
	cfg := asyncConfig()
	cfg.Groups = 2
	got := judgeWith(judge.Input{History: b.h, Promise: cfg.Promise()}, delivery.New())
	require.Equal(t, judge.ExitInvalid, got.Exit)
	require.EqualValues(t, 1, got.Anomalies[0].Count)
	require.EqualValues(t, 3000, got.Anomalies[1].Count)
}

func TestSecondaryClassPointsToMoreSeriousClass(t *testing.T) {
	newAnomaly := func(class checker.Class, values ...int64) checker.Anomaly {
		return checker.Anomaly{Class: class, Values: values, Explanation: "x"}
	}
	got := judgeWith(judge.Input{History: validHistory().h}, stubChecker{Anomalies: []checker.Anomaly{
		newAnomaly(checker.Nonlinearizable, 11, 10), newAnomaly(checker.Nonlinearizable, 12), newAnomaly(checker.StaleRead, 10, 12), newAnomaly(checker.StaleRead, 10),
		newAnomaly(checker.InconsistentOffsets, 10), newAnomaly(checker.InconsistentOffsets, 11),
	}})
	follows := make(map[checker.Class]checker.Class)
	for _, a := range got.Anomalies {
		follows[a.Class] = a.Follows
	}
	require.Equal(t, map[checker.Class]checker.Class{
		checker.InconsistentOffsets: "", checker.StaleRead: checker.InconsistentOffsets, checker.Nonlinearizable: checker.StaleRead,
	}, follows)
	require.Equal(t, checker.InconsistentOffsets, got.Anomalies[0].Class)
}
