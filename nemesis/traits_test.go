package nemesis

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// A run must get the same verdict whether it was recorded before or after format 4.
func TestBuiltInTraitsMatchOldHistories(t *testing.T) {
	set, err := NewSet(Stock()...)
	require.NoError(t, err)
	check := func(fault string, traits histories.Traits) {
		old := histories.EventsOf(histories.History{histories.NewInject(fault, histories.Event{})})
		require.Equal(t, old.Strikes[0].Traits.String(), traits.String(), fault)
	}
	check(repairKind().Name, repairKind().traits(Spec{}))
	for _, k := range Stock() {
		if k.Name == Upgrade || k.Traits.Has(histories.ShiftsClock) {
			continue // no history without traits has it
		}
		suffixes := []string{""}
		for _, role := range without(k.Roles, roleGreatest) {
			suffixes = append(suffixes, ":"+role)
		}
		for _, shape := range without(k.Shapes, requestTypes()...) { // those are newer than traits
			suffixes = append(suffixes, "/"+shape)
			if k.Clients {
				suffixes = append(suffixes, "/"+shape+"/"+withClients)
			}
		}
		for _, moment := range k.Moments {
			suffixes = append(suffixes, "@"+string(moment))
		}
		for _, suffix := range suffixes {
			spec, err := set.Parse(k.Name + suffix)
			require.NoError(t, err)
			check(spec.Text, k.traits(spec))
		}
	}
}

func TestTraitsOfCustomFaults(t *testing.T) {
	for _, c := range []struct {
		kind Kind
		want histories.Traits
	}{
		{Kind{Info: Info{Name: "kill"}}, histories.Unclassified},
		{Kind{Downs: true}, histories.Crashes},
		{Kind{Freezes: true}, histories.Freezes},
		{Kind{Downs: true, Freezes: true}, histories.Freezes},
		{Kind{Downs: true, Restarts: true}, histories.Restarts}, // it may use SIGKILL
		{Kind{Downs: true, Traits: histories.StopsCleanly}, histories.StopsCleanly},
	} {
		require.Equal(t, c.want, c.kind.traits(Spec{Name: c.kind.Name}), "%+v", c.kind)
	}
}

func TestOutcomeOfAnEffect(t *testing.T) {
	rejected := harness.Effect{Outcome: histories.OutcomeRejected}
	unclear := harness.Effect{Count: 1, Outcome: histories.OutcomeIndeterminate}
	both := func(a, b harness.Effect) harness.Effect {
		return combine([]harness.NodeID{"n1", "n2"}, []harness.Effect{a, b})
	}
	for _, c := range []struct {
		effect harness.Effect
		want   histories.Outcome
	}{
		{harness.Effect{Count: 1, Text: "no process left"}, histories.OutcomeEffective},
		{harness.Effect{Text: "killed"}, histories.OutcomeNoEffect},
		{harness.Effect{Text: histories.NoChange + ": busy"}, histories.OutcomeRejected},
		{harness.Effect{Count: 1, Text: "n1 " + histories.MayBeOut + " group 0"}, histories.OutcomeIndeterminate},
		{both(rejected, rejected), histories.OutcomeRejected},
		{both(rejected, harness.Effect{Count: 1}), histories.OutcomeEffective},
		{both(unclear, rejected), histories.OutcomeIndeterminate},
		{both(rejected, unclear), histories.OutcomeIndeterminate},
	} {
		heal := histories.NewHeal("x", 1)
		describeEffect(&heal, c.effect)
		require.Equal(t, c.want, heal.Event.Outcome, "%+v", c.effect)
	}
}
