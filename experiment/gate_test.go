package experiment

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

func TestGateOnAnomalies(t *testing.T) {
	const valid, unknown, invalid, permitted = judge.ExitValid, judge.ExitUnknown, judge.ExitInvalid, judge.ExitPermitted
	for name, c := range map[string]struct {
		kind          string
		class         checker.Class
		gap           judge.Reason
		unread        int64
		before, after int
		status        judge.GateStatus
	}{
		"clean":               {"lost", "", "", 0, valid, valid, judge.GatePassed},
		"allowed loss":        {"lost", checker.LostWrite, "", 0, permitted, invalid, judge.GateFailed},
		"unspecified loss":    {"lost", checker.LostWrite, judge.ReasonUnspecified, 0, unknown, invalid, judge.GateFailed},
		"skipped by a group":  {"lost", checker.SkippedMessage, "", 0, permitted, invalid, judge.GateFailed},
		"allowed duplicate":   {"duplicate", checker.Duplicate, "", 0, permitted, invalid, judge.GateFailed},
		"any":                 {"any", checker.Stall, "", 0, permitted, invalid, judge.GateFailed},
		"another kind":        {"duplicate", checker.LostWrite, "", 0, permitted, permitted, judge.GatePassed},
		"another violation":   {"lost", checker.Phantom, "", 0, invalid, invalid, judge.GatePassed},
		"too little load":     {"lost", checker.Stall, judge.ReasonTooLittleLoad, 0, permitted, unknown, judge.GateUnknown},
		"unreadable messages": {"lost", checker.Unseen, "", 0, permitted, unknown, judge.GateUnknown},
		"nothing read back":   {"lost", "", "", 10, valid, unknown, judge.GateUnknown},
		"not checked":         {"reordered", "", "", 0, valid, unknown, judge.GateUnknown},
		"harness error":       {"lost", "", "", 0, judge.ExitError, judge.ExitError, judge.GateUnknown},
	} {
		r := &Result{Stats: report.Stats{Functions: []report.FunctionStats{{F: histories.Enqueue}}}}
		r.Checkers = []report.CheckerNote{{Figures: map[string]float64{order.FigureOrdered: 0}}}
		s := &r.Summary
		s.Exit, s.Verdict, s.Strength = c.before, judge.VerdictName(c.before), judge.Strength{Acknowledged: 10, Unread: c.unread}
		if c.class != "" {
			s.Anomalies = []judge.AnomalySummary{{Class: c.class, Count: 1, Permitted: c.before != invalid}}
		}
		if c.gap != "" {
			r.Gaps = []judge.Reason{c.gap}
		}
		r.applyGate(Gate{FailOn: []string{c.kind}})
		require.Equal(t, c.status, s.Gate.Status, name)
		require.Equal(t, c.after, s.Exit, name)
		require.Equal(t, judge.VerdictName(c.after), s.Verdict, name)
		require.Equal(t, judge.VerdictName(c.before), s.Gate.Verdict, name)
		require.Equal(t, c.status, mergeGates([]judge.Summary{*s}, 1).Status, name)
		require.NotEqual(t, judge.GatePassed, mergeGates([]judge.Summary{*s}, 2).Status, "%s, with a missing seed", name)
	}
}

func TestGateOnTheOrderOfAQueueThatGuaranteesNone(t *testing.T) {
	for late, want := range map[float64]judge.GateStatus{0: judge.GatePassed, 3: judge.GateFailed} {
		r := &Result{Stats: report.Stats{Functions: []report.FunctionStats{{F: histories.Enqueue}}}}
		r.Checkers = []report.CheckerNote{{Figures: map[string]float64{order.FigureOrdered: 10, order.FigureLate: late}}}
		r.Summary.Strength.Acknowledged = 10
		require.Equal(t, want, r.checkFailOn("reordered").Status)
		require.Equal(t, judge.GatePassed, r.checkFailOn("any").Status, "reordering is no anomaly here")
	}
}

func TestGateOnLinearizability(t *testing.T) {
	for result, want := range map[string]int{
		checker.Linearizable: judge.ExitValid, checker.NotLinearizable: judge.ExitInvalid, checker.Unchecked: judge.ExitUnknown,
	} {
		apply := func(kind string) *judge.Summary {
			r := &Result{}
			r.Summary.Strength.Acknowledged, r.Summary.Linearizability.Result = 10, result
			r.applyGate(Gate{FailOn: []string{kind}})
			return &r.Summary
		}
		require.Equal(t, want, apply("nonlinearizable").Exit, result)
		other := apply("any")
		require.Equal(t, judge.ExitValid, other.Exit, result)
		require.Equal(t, result == checker.NotLinearizable, other.Gate.Conditions[0].Detail == noteOnlyNonlinearizable, result)
	}
}

// Each character is one second of partition 1: ok, fail, info, or no send. Partition 0 is healthy.
func TestGateOnOutages(t *testing.T) {
	types := map[rune]histories.Type{'o': histories.OK, 'f': histories.Fail, 'i': histories.Info}
	for seconds, want := range map[string]judge.GateStatus{
		"oooooo": judge.GatePassed, "offoffo": judge.GatePassed, "offfo": judge.GatePassed,
		"offffo": judge.GateFailed, "oi...o": judge.GateFailed, "fffff": judge.GateFailed, "ofifif": judge.GateFailed,
		"oooof": judge.GateUnknown, "o....o": judge.GateUnknown, "o....": judge.GateUnknown, "....o": judge.GateUnknown,
		"": judge.GateUnknown,
	} {
		r := &Result{}
		for second, result := range seconds {
			for part, c := range []rune{'o', result} {
				if c == '.' {
					continue
				}
				n := len(r.History)
				inv := histories.New(histories.Invoke, n, histories.Send)
				inv.Index, inv.Time, inv.Part, inv.Value = int64(n), int64(second)*int64(time.Second), int32(part), int64(n)
				done := inv
				done.Index, done.Type = inv.Index+1, types[c]
				r.History = append(r.History, inv, done)
			}
		}
		c := r.checkMaxUnavailable(3 * time.Second)
		require.Equal(t, want, c.Status, "%q: %s", seconds, c.Detail)
	}
}

// The reserved client's writes are all acknowledged, while those of the load fail for five seconds.
func TestGateIgnoresTheClientThatTestsFreshReads(t *testing.T) {
	const loadProcess, reservedProcess = 0, 999_999_999
	require.True(t, harness.IsNemesisProcess(reservedProcess))
	r := &Result{}
	for second, result := range []histories.Type{histories.OK, histories.Fail, histories.Fail, histories.Fail, histories.Fail, histories.Fail, histories.OK} {
		for _, process := range []int{loadProcess, reservedProcess} {
			n := int64(len(r.History))
			inv := histories.New(histories.Invoke, process, histories.Send)
			inv.Index, inv.Time, inv.Part, inv.Value = n, int64(second)*int64(time.Second), 0, n
			done := inv
			done.Index, done.Type = n+1, result
			if process == reservedProcess {
				done.Type = histories.OK
			}
			r.History = append(r.History, inv, done)
		}
	}
	require.Equal(t, "partition 0 was unavailable for 5.00 s", r.checkMaxUnavailable(3*time.Second).Detail)
}

// Each character is one second of polls: ok, fail, past the end, or none. Sends go to partition 0.
func TestGateOnReads(t *testing.T) {
	status := func(seconds string, polled int32) judge.GateStatus {
		r := &Result{}
		for second, c := range seconds {
			add := func(f string, part int32, result histories.Type, code histories.Code) {
				n := len(r.History)
				inv := histories.New(histories.Invoke, n, f)
				inv.Index, inv.Time, inv.Part, inv.Value = int64(n), int64(second)*int64(time.Second), part, int64(n)
				done := inv
				done.Index, done.Type, done.Code, done.Err = inv.Index+1, result, code, string(code)
				r.History = append(r.History, inv, done)
			}
			add(histories.Send, 0, histories.OK, "")
			switch c {
			case 'o':
				add(histories.Poll, polled, histories.OK, "")
			case 'f':
				add(histories.Poll, polled, histories.Fail, histories.CodeStorageError)
			case 'p':
				add(histories.Poll, polled, histories.Fail, histories.CodePastEnd)
			}
		}
		return r.checkMaxUnavailable(3 * time.Second).Status
	}
	for seconds, want := range map[string]judge.GateStatus{
		"offfffo": judge.GateFailed, "of.p.fo": judge.GateFailed,
		"offfofffo": judge.GatePassed, "opppppo": judge.GatePassed, "of......fo": judge.GatePassed,
	} {
		require.Equal(t, want, status(seconds, 0), seconds)
	}
	require.Equal(t, judge.GateUnknown, status("oooooo", 1), "a partition without any write")
}
