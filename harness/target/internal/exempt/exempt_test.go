package exempt_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/internal/exempt"
	"github.com/assay-project/assay/histories"
)

func factsWithDamage(impact histories.Harm) contract.Facts {
	return contract.Facts{
		Strikes: []contract.Strike{{From: 90e9, Until: 91e9, Nodes: []string{"n1"}}},
		Damages: []contract.Damage{{Harm: impact, Node: "n1", From: 90e9, Over: 91e9, Until: 92e9}},
	}
}

func TestLaggingVoterCoversOnlyWritesSinceEarlierFault(t *testing.T) {
	isUnspecified := func(healed, acked int64) bool {
		f := factsWithDamage(histories.HarmDisk)
		f.Strikes = slices.Insert(f.Strikes, 0, contract.Strike{From: 20e9, Until: healed, Nodes: []string{"n3"}})
		k, _ := contract.Promise{Permitted: exempt.LaggingVoterRule(contract.Flushed, exempt.LaggingVoterDefinition("test/lagging-voter", "", ""))}.After(f)
		ok, _ := k.Unspecified().Covers(checker.LostWrite, contract.Case{Began: acked, Acked: acked, Seen: 200e9})
		return ok
	}
	require.True(t, isUnspecified(91e9, 25e9))
	require.False(t, isUnspecified(91e9, 10e9), "n3 had the write")
	require.False(t, isUnspecified(30e9, 25e9), "n3 had time to catch up")
}
