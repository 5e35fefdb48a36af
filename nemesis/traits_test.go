package nemesis

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// A run must get the same verdict whether it was recorded before or after format 4.
func TestBuiltInTraitsMatchOldHistories(t *testing.T) {
	set, err := NewSet(Builtin()...)
	require.NoError(t, err)
	check := func(fault string, traits histories.Traits) {
		old := histories.EventsOf(histories.History{histories.NewInject(fault, histories.Event{})})
		require.Equal(t, old.Strikes[0].Traits.String(), (traits &^ histories.FailsSyncs).String(), fault) // no verdict depends on that one
	}
	check(repairKind().Name, repairKind().traits(Spec{}))
	for _, k := range Builtin() {
		if k.Name == Upgrade || k.Name == serveKind().Name || k.Name == trimKind().Name || k.Traits.Has(histories.ShiftsClock) {
			continue // these faults never appear in histories before format 4
		}
		suffixes := []string{""}
		for _, role := range without(k.Roles, roleMostUpToDate) {
			suffixes = append(suffixes, ":"+role)
		}
		for _, variant := range without(k.Shapes, requestTypes()...) { // request types are newer than format 4
			suffixes = append(suffixes, "/"+variant)
			if k.Clients {
				suffixes = append(suffixes, "/"+variant+"/"+withClients)
			}
		}
		for _, trigger := range k.Moments {
			suffixes = append(suffixes, "@"+string(trigger))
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
	indeterminate := harness.Effect{Count: 1, Outcome: histories.OutcomeIndeterminate}
	combined := func(a, b harness.Effect) harness.Effect {
		return combineEffects([]harness.NodeID{"n1", "n2"}, []harness.Effect{a, b})
	}
	for _, c := range []struct {
		effect harness.Effect
		want   histories.Outcome
	}{
		{harness.Effect{Count: 1, Text: "no process left"}, histories.OutcomeEffective},
		{harness.Effect{Text: "killed"}, histories.OutcomeNoEffect},
		{harness.Effect{Text: histories.NoChange + ": busy"}, histories.OutcomeRejected},
		{harness.Effect{Count: 1, Text: "n1 " + histories.MayBeOut + " group 0"}, histories.OutcomeIndeterminate},
		{combined(rejected, rejected), histories.OutcomeRejected},
		{combined(rejected, harness.Effect{Count: 1}), histories.OutcomeEffective},
		{combined(indeterminate, rejected), histories.OutcomeIndeterminate},
		{combined(rejected, indeterminate), histories.OutcomeIndeterminate},
	} {
		heal := histories.NewHeal("x", 1)
		describeEffect(&heal, c.effect)
		require.Equal(t, c.want, heal.Event.Outcome, "%+v", c.effect)
	}
}
