package judge_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/workloads/compacted"
	"github.com/assay-project/assay/workloads/register"
)

// registerRun is a history of one register on one node. The values 1 and 2 are written before a
// fault, 3 after the recovery, and then two reads return 1.
type registerRun struct {
	history      histories.History
	wrote        map[int64]int64 // by value: the op index of the acknowledgement
	early, reads []int64         // op indexes of a read before the fault, and of the two after it
}

func newRegisterRun(write, read string, harm histories.Harm) *registerRun {
	b, r := histtest.New(), &registerRun{wrote: make(map[int64]int64)}
	do := func(f string, in, out int64) int64 {
		op := histories.New(histories.Invoke, 1, f)
		op.Part, op.Value, op.Node = 0, in, "n1"
		b.Did(op)
		op.Type, op.Value = histories.OK, out
		b.Did(op)
		return int64(b.Len() - 1)
	}
	b.Did(histories.NewGroupNote(0, "n1"))
	r.wrote[1] = do(write, 1, 1)
	b.At(5 * time.Second)
	r.wrote[2] = do(write, 2, 2)
	r.early = []int64{do(read, histories.Unset, 1)}
	b.Did(histories.NewInject("fault", histories.Event{Strike: 1, Harm: harm, Traits: histories.Crashes}, "n1"))
	heal := histories.NewHeal("fault", 1, "n1")
	heal.Effect, heal.Event.Outcome = "done", histories.OutcomeEffective
	b.Did(heal)
	b.Did(histories.NewNote(histories.NoteCaughtUp, "n1"))
	b.At(time.Minute)
	r.wrote[3] = do(write, 3, 3)
	r.reads = []int64{do(read, histories.Unset, 1), do(read, histories.Unset, 1)}
	b.Recovered("")
	r.history = b.History()
	return r
}

func declaring(a checker.Anomaly) consequenceChecker {
	return consequenceChecker{stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}}, []checker.Class{a.Class}}
}

// exitWithOneCopy judges a history under a guarantee that a power loss can lose any earlier write.
func exitWithOneCopy(h histories.History, checkers ...checker.Checker) int {
	return ignoringCoverage(judge.Judge(context.Background(), judge.Input{
		History: h, NoScans: true,
		Promise: contract.Promise{Groups: 1, Permitted: contract.OneCopy(contract.Cached)},
		Rules: func(contract.Terms) judge.Rules {
			return judge.Rules{Checkers: checkers, Evidence: judge.Evidence{NoEnds: true}}
		},
	})).Exit
}

func TestPowerLossDoesNotExcuseALaterCustomWrite(t *testing.T) {
	r := newRegisterRun("write", "read", histories.HarmUnsynced)
	for value, want := range map[int64]int{2: judge.ExitPermitted, 3: judge.ExitInvalid} {
		invocation := r.wrote[value] - 1
		lost := checker.Anomaly{Class: checker.LostWrite, Values: []int64{value}, Witnesses: []int64{invocation, r.wrote[value], r.reads[1]}}
		require.Equal(t, want, exitWithOneCopy(r.history, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{lost}}), value)
	}
}

func TestDeclaredAnomalyIsAllowedIfTheLossOfItsWriteIs(t *testing.T) {
	for _, ops := range [][2]string{{"write", "read"}, {histories.Put, histories.Get}} {
		r, killed := newRegisterRun(ops[0], ops[1], histories.HarmUnsynced), newRegisterRun(ops[0], ops[1], histories.HarmNone)
		last := r.reads[1]
		for name, c := range map[string]struct {
			values, witnesses []int64
			want              int
		}{
			"a write before the fault":           {[]int64{2}, []int64{r.wrote[2], last}, judge.ExitPermitted},
			"several later reads":                {[]int64{2}, append([]int64{r.wrote[2]}, r.reads...), judge.ExitPermitted},
			"the write is no witness":            {[]int64{2}, r.reads, judge.ExitPermitted},
			"the write is only a witness":        {nil, []int64{r.wrote[2], last}, judge.ExitPermitted},
			"reads around the fault":             {nil, []int64{r.early[0], last}, judge.ExitPermitted},
			"a write after the recovery":         {[]int64{3}, []int64{r.wrote[3], last}, judge.ExitInvalid},
			"a late write that is no witness":    {[]int64{3}, r.reads, judge.ExitInvalid},
			"a late write and the stale value":   {[]int64{1, 3}, []int64{r.wrote[1], r.wrote[3], last}, judge.ExitInvalid},
			"a late write that is a witness":     {[]int64{1}, []int64{r.wrote[1], r.wrote[3], last}, judge.ExitInvalid},
			"reads after the recovery":           {nil, r.reads, judge.ExitInvalid},
			"an anomaly that precedes the fault": {[]int64{2}, []int64{r.wrote[2], r.early[0]}, judge.ExitInvalid},
		} {
			for _, class := range []checker.Class{checker.Nonlinearizable, checker.StaleRead, checker.PollSkip, "counter-too-low"} {
				about := fmt.Sprint(ops, " ", name, " ", class)
				custom := declaring(checker.Anomaly{Class: class, Values: c.values, Witnesses: c.witnesses})
				require.Equal(t, c.want, exitWithOneCopy(r.history, custom), about)
				require.Equal(t, judge.ExitInvalid, exitWithOneCopy(killed.history, custom), "%s: a kill loses nothing", about)
				custom.classes = nil
				require.Equal(t, judge.ExitInvalid, exitWithOneCopy(r.history, custom), "%s: not declared", about)
			}
		}
	}
}

// provingChecker is like the built-in checkers of registers and compacted topics.
type provingChecker struct{ consequenceChecker }

func (provingChecker) ReportsLosses() {}

func TestBuiltInCheckersMustProveALoss(t *testing.T) {
	for _, rules := range []judge.Rules{register.Judging(contract.Terms{}), compacted.Judging(contract.Terms{})} {
		require.Implements(t, (*interface{ ReportsLosses() })(nil), rules.Checkers[0])
	}
	r := newRegisterRun(histories.Put, histories.Get, histories.HarmUnsynced)
	stale := declaring(checker.Anomaly{Class: checker.StaleRead, Values: []int64{2}, Witnesses: []int64{r.wrote[2], r.reads[0]}})
	require.Equal(t, judge.ExitUnknown, exitWithOneCopy(r.history, provingChecker{stale}))
	require.Equal(t, judge.ExitUnknown, exitWithOneCopy(r.history, provingChecker{stale}, reportsValid), "another checker declares the class too")
}

func TestDeclaredAnomalyAboutASendNeedsNoFinalRead(t *testing.T) {
	exit := func(value int64, finalLog ...int64) int {
		b := histtest.New()
		b.Did(histories.NewGroupNote(0, "n1"))
		b.Send(1, 0, 10).On("n1").OK(0)
		b.Inject("power", "n1")
		b.Heal("power", "n1")
		b.Did(histories.NewNote(histories.NoteCaughtUp, "n1"))
		b.At(time.Minute).Send(1, 0, 11).On("n1").OK(1)
		b.Recovered("")
		witnesses := []int64{int64(b.Len() - 2)}
		if finalLog != nil {
			b.Whole(0, finalLog...)
		}
		return exitWithOneCopy(b.History(), declaring(checker.Anomaly{Class: "not-indexed", Values: []int64{value}, Witnesses: witnesses}))
	}
	require.Equal(t, judge.ExitPermitted, exit(10))
	require.Equal(t, judge.ExitInvalid, exit(11), "sent after the recovery")
	require.NotEqual(t, judge.ExitPermitted, exit(10, 10, 11), "the message survived")
}
