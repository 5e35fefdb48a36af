package experiment

import (
	"context"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/report"
)

// masterSlaveAndDLedger returns two modes of the reference broker to compare.
func masterSlaveAndDLedger() []Configuration {
	return []Configuration{{Mode: "master-slave"}, {Mode: "dledger"}}
}

// Both modes get the same leader power losses. In master-slave mode, the node remains the leader
// and loses its unreplicated messages. In dledger mode, a majority has every acknowledged message,
// so none is lost.
func TestCompareRunsSameFaultsOnEachMode(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	spec := Default()
	spec.Nemesis, spec.Time, spec.Seed, spec.Keep, spec.Store = []string{"power:leader"}, 20*time.Second, 7, KeepAlways, t.TempDir()
	configurations := masterSlaveAndDLedger()
	configurations[0].Options = map[string]string{"preset": "vendor"}
	c, err := Standard().compare(t.Context(), spec, configurations, Seeds{N: 2, Jobs: 2}, Hooks{})
	require.NoError(t, err)
	require.Len(t, c.Columns, 2)
	masterSlave, dledger := &c.Columns[0], &c.Columns[1]
	require.Equal(t, []string{"master-slave", "dledger"}, []string{masterSlave.Name, dledger.Name})
	require.Positive(t, masterSlave.Lost)
	require.Zero(t, dledger.Lost)
	require.Equal(t, []string{"permitted", "valid"}, []string{masterSlave.Verdict, dledger.Verdict})
	require.Contains(t, masterSlave.Why, "power loss")
	require.Zero(t, c.Exit, "allowed losses must not fail a comparison")
	require.Equal(t, "assay compare --mode master-slave,dledger --nemesis power:leader --time 20s --keep always --store "+spec.Store+
		" --seed 7 --set-a preset=vendor --seeds 2 --jobs 2", c.Reproduce)
	for i := range 2 {
		var plans []harness.Plan
		for _, col := range c.Columns {
			run, err := histories.OpenRun(col.Seeds[i].Run)
			require.NoError(t, err)
			m, err := readManifest(run)
			require.NoError(t, err)
			require.EqualValues(t, 7+i, m.Seed)
			require.Equal(t, spec.Time, m.Load.Time)
			plans = append(plans, m.Plan)
		}
		require.NotEmpty(t, plans[0].Strikes)
		require.Equal(t, plans[0], plans[1])
		if i == 0 {
			require.Equal(t, plans[0], *c.Plan)
		}
	}
	for _, col := range c.Columns {
		var acked, lost, longest int64
		for _, seed := range col.Seeds {
			res, err := Standard().Judge(t.Context(), seed.Run, JudgeOptions{})
			require.NoError(t, err)
			delivery := res.Checkers[slices.IndexFunc(res.Checkers, func(n report.CheckerNote) bool { return n.Name == "delivery" })]
			acked += int64(delivery.Figures["ok_sends"])
			lost += int64(delivery.Figures[string(checker.LostWrite)])
			longest = max(longest, res.Stats.Functions[0].Gap.Length().Milliseconds())
		}
		require.Equal(t, acked, col.Acked, "the messages of both seeds")
		require.Equal(t, lost, col.Lost)
		require.Equal(t, longest, col.LongestGapMS)
	}
}

// "all" expands to the faults that both modes support, and the interval shrinks until they all fit.
func TestCompareExpandsAllToCommonFaults(t *testing.T) {
	spec := Default()
	spec.Nemesis, spec.Seed = []string{"all"}, 3
	c, err := Standard().PrepareComparison(t.Context(), spec, masterSlaveAndDLedger())
	require.NoError(t, err)
	require.Equal(t, []string{"promote", "add", "remove"}, c.omittedFaults)
	require.Contains(t, c.sides[0].Nemesis, "transfer")
	require.NotContains(t, c.sides[0].Nemesis, "promote")
	require.Less(t, c.sides[0].Interval, spec.Interval)
	require.Equal(t, c.sides[0].plan, c.sides[1].plan)
	require.NotEmpty(t, c.sides[0].plan.Strikes)
	require.Contains(t, c.command(Seeds{N: 1}), "--nemesis all", "the command must keep the unexpanded flag")
}

// An explicit plan applies to every configuration, and the result lists its faults.
func TestCompareAppliesPlanToAllSides(t *testing.T) {
	spec := Default()
	spec.Plan = PlanFile{File: "p.json", Plan: &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "kill", At: time.Second, For: time.Second}}}}
	c, err := Standard().PrepareComparison(t.Context(), spec, masterSlaveAndDLedger())
	require.NoError(t, err)
	require.Equal(t, "kill", c.result(Seeds{N: 1}).Nemesis)
	spec.Plan.Plan.Strikes[0].Fault = "promote"
	_, err = Standard().PrepareComparison(t.Context(), spec, masterSlaveAndDLedger())
	require.ErrorContains(t, err, "omit this one")
}

// Allowed anomalies do not fail a comparison. Violations, inconclusive runs and harness errors do.
func TestComparisonExitCode(t *testing.T) {
	for _, c := range []struct{ a, b, want int }{
		{judge.ExitValid, judge.ExitPermitted, 0},
		{judge.ExitPermitted, judge.ExitPermitted, 0},
		{judge.ExitPermitted, judge.ExitUnknown, 2},
		{judge.ExitInvalid, judge.ExitUnknown, 3},
		{judge.ExitInvalid, judge.ExitError, 1},
	} {
		comp, err := Standard().PrepareComparison(t.Context(), Default(), masterSlaveAndDLedger())
		require.NoError(t, err)
		for i, exit := range []int{c.a, c.b} {
			s := judge.Summary{Exit: exit, Verdict: judge.VerdictName(exit)}
			if exit == judge.ExitPermitted {
				s.Anomalies = []judge.AnomalySummary{{Class: checker.LostWrite, Count: 1, Permitted: true}}
			}
			comp.sides[i].add(&Result{Document: report.Document{Summary: s}})
		}
		require.Equal(t, c.want, comp.result(Seeds{N: 1}).Exit, "%+v", c)
	}
}

// A comparison that is interrupted before its runs is inconclusive.
func TestInterruptedComparison(t *testing.T) {
	spec := Default()
	spec.Store = t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c, err := Standard().compare(ctx, spec, masterSlaveAndDLedger(), Seeds{N: 1, Jobs: 1}, Hooks{})
	require.NoError(t, err)
	require.True(t, c.Interrupted)
	require.Equal(t, judge.ExitUnknown, c.Exit)
}

func TestDefaultJobCount(t *testing.T) {
	require.Equal(t, runtime.GOMAXPROCS(0), Seeds{N: 9}.jobs(Environment{Virtual: true}))
	require.Equal(t, 1, Seeds{N: 9}.jobs(Environment{}), "runs in real time would slow each other")
	require.Equal(t, 3, Seeds{N: 9, Jobs: 3}.jobs(Environment{}))
}
