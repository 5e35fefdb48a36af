package hunt

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
)

func TestReportGivesACauseThatTheGroupIDOmits(t *testing.T) {
	h, check := storedRun(t, "5185948e-hunt-queue-register", "lost-write-a1b9b0c9/run")
	describe := func() string {
		res := check(h)
		f := &independentFailures(res)[0]
		require.Empty(t, f.Cause)
		return new(hunter).describeRun(res, f, new(experiment.Spec))
	}
	require.NotContains(t, describe(), "never had them", "a power loss followed the promotion")

	// If the nodes were only paused, the promotion lost the writes.
	for i := range h {
		if op := &h[i]; op.F == histories.Inject && op.Event.Traits.Has(histories.Crashes) {
			op.Event.Harm, op.Event.Traits = histories.HarmNone, histories.Freezes
		}
	}
	require.Regexp(t, `Summary:\*\* \d+ writes were lost.*n3 acknowledged them .* n2, promoted at 5.6 s, never had them`, describe())
}

func TestTheIDOfAnUndoneRemovalFollowsFromItsCrash(t *testing.T) {
	h, check := storedRun(t, "5185948e-hunt-queue-register", "lost-write-70fad795/run")
	duplicate := func() *failure {
		return findValue(allFailures(check(h)), func(f *failure) bool { return f.Class == checker.Duplicate })
	}
	f := duplicate()
	require.Equal(t, cause.RemovalUndone, f.inFullAnalysis(check(h)).CauseName)
	require.Equal(t, disksAffected, f.After)

	// The same crashes as kills.
	for i := range h {
		if op := &h[i]; op.F == histories.Inject && op.Event.Traits.Has(histories.Crashes) {
			op.Event.Harm = histories.HarmNone
		}
	}
	require.Equal(t, disksIntact, duplicate().After)
}
