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

func (b *runBuilder) check(t *testing.T, rules ...invariants.Rule) checker.Result {
	return b.checkWith(t, invariants.LossPolicy{}, rules...)
}

func (b *runBuilder) checkWith(t *testing.T, losses invariants.LossPolicy, rules ...invariants.Rule) checker.Result {
	return checkRun(t, recorded.Of(b.ops).WithNodes(b.events), invariants.Config{Losses: losses}, rules...)
}

// checkRun checks a run. It also verifies that the rules are independent: they leave the shared
// state unchanged, and each has the same outcomes alone as together with the others.
func checkRun(t *testing.T, run *recorded.Run, config invariants.Config, rules ...invariants.Rule) checker.Result {
	t.Helper()
	together := invariants.New(config, rules...).Check(t.Context(), run)
	var anomalies []checker.Anomaly
	for _, count := range together.Rules {
		own := slices.DeleteFunc(slices.Clone(rules), func(r invariants.Rule) bool { return r.Name != count.Rule })
		alone := invariants.New(config, own...).Check(t.Context(), run)
		require.Equal(t, []checker.RuleCount{count}, alone.Rules)
		anomalies = append(anomalies, alone.Anomalies...)
	}
	require.ElementsMatch(t, together.Anomalies, anomalies)
	unchanged := reflect.DeepEqual(invariants.FinalState(t, run, config), invariants.FinalState(t, run, config, rules...))
	require.True(t, unchanged, "a rule changed the shared state")
	return together
}

func TestRuleOutcomesAreCounted(t *testing.T) {
	b := newMasterSlaveRun()
	rule := invariants.LogRecovery()
	require.Zero(t, b.check(t, rule).Rules[0].Checked, "without a restart, the rule is not checked")

	b.restart("n1", 3, 3)
	b.wipe("n3")
	b.restart("n2", 3, 1)
	result := b.check(t, rule)
	require.Equal(t, []checker.RuleCount{{
		Rule: "log-recovery", Number: 13, Checked: 2, Violated: 1,
		Exempted: map[string]int{"disk-damaged": 1, "empty-or-deleted-topic": 0, "reassigned": 0, "unsafe-recovery": 0},
	}}, result.Rules)
	a := result.Anomalies[0]
	require.Equal(t, []any{"log-recovery", b.now, "n2", rule.Statement}, []any{a.Rule, a.At, a.Node, a.Statement})
}

func TestAllowedLossIsCounted(t *testing.T) {
	b := newMasterSlaveRun()
	b.noteForcedPromotion(5, "n3", true)
	b.becomeLeader(5, "n3")
	result := b.checkWith(t, masterSlavePolicy(twoFlushedCopies, false), invariants.LeaderCompleteness())
	require.Equal(t, 1, result.Rules[0].Exempted["forced-promotion"])
	require.Equal(t, "an operator forced a promotion", result.Losses[0].Reason)
	require.Equal(t, "event-log/forced-promotion", result.Losses[0].Name)
	require.FileExists(t, "../../"+result.Losses[0].Source)
}

func TestTimingIsConfigurable(t *testing.T) {
	b := newMasterSlaveRun()
	b.addSecondGroup()
	b.serve("n1", 1)
	config := invariants.Config{Timing: invariants.DefaultTiming()}
	for grace, want := range map[time.Duration]checker.Verdict{time.Second: checker.Invalid, time.Minute: checker.Valid} {
		config.Timing.MetadataGrace = int64(grace)
		require.Equal(t, want, invariants.New(config, invariants.MetadataConverges()).Check(t.Context(), recorded.Of(b.ops).WithNodes(b.events)).Verdict)
	}
}

// If only leaders and ISRs were observed, missing votes, requests and entries prove nothing. Two
// leaders in one epoch are still a violation.
func TestPartialObservations(t *testing.T) {
	b := &isrBuilder{runBuilder: new(runBuilder)}
	b.assign(1, 1, "n1", "n1", "n2")
	b.becomeLeader("n1", 1)
	b.becomeLeader("n2", 2)
	b.assign(2, 2, "n2,n3", "n2")
	result := b.check(t, invariants.AllChecks()...)
	require.Equal(t, checker.Unknown, result.Verdict, result.Anomalies)
	require.Nil(t, result.Losses, "the guarantee must decide about losses")
	for _, count := range result.Rules[1:] {
		require.Zero(t, count.Checked, count.Rule)
		require.NotEmpty(t, count.Missing, count.Rule)
	}
	require.Equal(t, checker.Valid, b.check(t, invariants.ElectionSafety()).Verdict)
	b.becomeLeader("n3", 2)
	require.Equal(t, checker.Invalid, b.check(t, invariants.ElectionSafety()).Verdict)
}

// A node may report a disk failure before it first opens its log. That must not disable any rule.
func TestEventBeforeFirstStart(t *testing.T) {
	b := newMasterSlaveRun()
	b.addEvent("n4", histories.NodeEvent{Kind: histories.NodeFailed})
	b.becomeLeader(5, "n3")
	require.Equal(t, checker.Invalid, b.check(t, invariants.LeaderCompleteness()).Verdict)
}
