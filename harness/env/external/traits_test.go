package external

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
)

func TestHookNeedsTheVerbsOfEachTrait(t *testing.T) {
	f := newFaultInjector(&Hook{Path: "hook", Verbs: []string{verbKill, verbStart, verbSplit, verbHeal}}, nil, nil)
	require.NoError(t, f.RefusesTraits(histories.Crashes|histories.CutsNetwork))
	require.NoError(t, f.RefusesTraits(histories.Unclassified))
	require.ErrorContains(t, f.RefusesTraits(histories.Crashes|histories.Freezes), "does not list pause")
	require.ErrorContains(t, f.RefusesTraits(histories.Restarts|histories.StopsCleanly), "does not list stop")
	require.ErrorContains(t, f.RefusesTraits(histories.CutsNetwork|histories.CutsOneWay), "no verb")
}
