package invariants_test

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

func (f *forger) check(t *testing.T, rules ...invariants.Rule) checker.Result {
	return f.checkWith(t, invariants.LossPolicy{}, rules...)
}

func (f *forger) checkWith(t *testing.T, losses invariants.LossPolicy, rules ...invariants.Rule) checker.Result {
	return checkRun(t, recorded.Of(f.ops).WithNodes(f.events), invariants.Config{Losses: losses}, rules...)
}

// checkRun checks a run. In every story it also verifies that the rules are independent: they
// leave the shared state unchanged, and each has the same outcomes alone as among the others.
func checkRun(t *testing.T, run *recorded.Run, config invariants.Config, rules ...invariants.Rule) checker.Result {
	t.Helper()
	together := invariants.New(nil, config, rules...).Check(t.Context(), run)
	var anomalies []checker.Anomaly
	for _, count := range together.Rules {
		own := slices.DeleteFunc(slices.Clone(rules), func(r invariants.Rule) bool { return r.Name != count.Rule })
		alone := invariants.New(nil, config, own...).Check(t.Context(), run)
		require.Equal(t, []checker.RuleCount{count}, alone.Rules)
		anomalies = append(anomalies, alone.Anomalies...)
	}
	require.ElementsMatch(t, together.Anomalies, anomalies)
	unchanged := reflect.DeepEqual(invariants.FinalState(t, run, config), invariants.FinalState(t, run, config, rules...))
	require.True(t, unchanged, "a rule changed the shared state")
	return together
}

func TestCounts(t *testing.T) {
	f := run()
	rule := invariants.LogRecovery()
	require.Zero(t, f.check(t, rule).Rules[0].Checked, "without a restart, the rule is not checked")

	f.reopen("n1", 3, 3)
	f.wipe("n3")
	f.reopen("n2", 3, 1)
	result := f.check(t, rule)
	require.Equal(t, []checker.RuleCount{{
		Rule: "log-recovery", Number: 13, Checked: 2, Violated: 1,
		Exempted: map[string]int{"disk-damaged": 1, "empty-or-deleted-topic": 0, "reassigned": 0, "unsafe-recovery": 0},
	}}, result.Rules)
	a := result.Anomalies[0]
	require.Equal(t, []any{"log-recovery", f.now, "n2", rule.Statement}, []any{a.Rule, a.At, a.Node, a.Statement})
}

func TestAllowedLossIsCounted(t *testing.T) {
	f := run()
	f.forced(5, "n3", true)
	f.lead(5, "n3")
	result := f.checkWith(t, masterSlave(both, false), invariants.LeaderCompleteness())
	require.Equal(t, 1, result.Rules[0].Exempted["forced-promotion"])
	require.Equal(t, "an operator forced a promotion", result.Losses[0].Reason)
	require.Equal(t, "event-log/forced-promotion", result.Losses[0].Name)
	require.FileExists(t, "../../"+result.Losses[0].Source)
}

func TestTimingIsConfigurable(t *testing.T) {
	f := run()
	f.other()
	f.serve("n1", 1)
	config := invariants.Config{Timing: invariants.DefaultTiming()}
	for grace, want := range map[time.Duration]checker.Verdict{time.Second: checker.Invalid, time.Minute: checker.Valid} {
		config.Timing.MetadataGrace = int64(grace)
		require.Equal(t, want, invariants.New(f.events, config, invariants.MetadataConverges()).Check(t.Context(), f.ops).Verdict)
	}
}

// With only leaders and ISRs, missing votes, requests and entries prove nothing. Two leaders in one
// epoch still do.
func TestPartialObservations(t *testing.T) {
	f := &insync{forger: new(forger)}
	f.assign(1, 1, "n1", "n1", "n2")
	f.lead("n1", 1)
	f.lead("n2", 2)
	f.assign(2, 2, "n2,n3", "n2")
	result := f.check(t, invariants.AllChecks()...)
	require.Equal(t, checker.Unknown, result.Verdict, result.Anomalies)
	require.Nil(t, result.Losses, "the guarantee must decide about losses")
	for _, count := range result.Rules[1:] {
		require.Zero(t, count.Checked, count.Rule)
		require.NotEmpty(t, count.Missing, count.Rule)
	}
	require.Equal(t, checker.Valid, f.check(t, invariants.ElectionSafety()).Verdict)
	f.lead("n3", 2)
	require.Equal(t, checker.Invalid, f.check(t, invariants.ElectionSafety()).Verdict)
}

// A node may report a disk failure before it first opens its log. That must not disable any rule.
func TestEventBeforeFirstStart(t *testing.T) {
	f := run()
	f.add("n4", histories.NodeEvent{Kind: histories.NodeFailed})
	f.lead(5, "n3")
	require.Equal(t, checker.Invalid, f.check(t, invariants.LeaderCompleteness()).Verdict)
}
