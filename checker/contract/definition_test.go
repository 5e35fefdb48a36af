package contract_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

func permitNames(rule contract.Rule, envWarnings ...string) (names []string) {
	k, _ := contract.Promise{Permitted: rule}.After(contract.Facts{
		Strikes: []contract.Strike{{}}, Damages: []contract.Damage{{Harm: histories.HarmDisk}}, Caveats: envWarnings,
	})
	for _, p := range k.List() {
		names = append(names, p.Exemption().Name)
	}
	return names
}

func TestBuiltinRulesGrantTheListedExemptions(t *testing.T) {
	var want []string
	for _, d := range contract.Exemptions() {
		want = append(want, d.Name)
	}
	const s = contract.Flushed
	all := contract.All(contract.OneCopy(s), contract.Copies(1, s), contract.Majority(s), contract.WipedVoters(s), contract.OnFailover(0))
	buffered, _ := contract.Promise{Permitted: contract.OneCopy(contract.Cached), Buffered: true}.After(contract.Facts{
		Strikes: []contract.Strike{{Nodes: []string{"n1"}, Crashes: true}},
	})
	restarted := contract.UncommittedAfterRestart(contract.Facts{Strikes: []contract.Strike{{Nodes: []string{"n1"}, Led: true}}})
	require.ElementsMatch(t, want, append(permitNames(all, "syncfs is not intercepted"), buffered.List()[0].Name, restarted[0].Name))
}

func TestNamedRelabelsOnlyMatchingPermits(t *testing.T) {
	own := contract.Definition{Name: "own/failover", Classes: []checker.Class{checker.LostWrite}}
	rule := contract.All(contract.OnFailover(0), contract.Anytime("retries", checker.Duplicate))
	require.Equal(t, []string{own.Name, "generic/failover-without-fault", ""}, permitNames(rule.Named(own)))
	own.Unspecified = true
	require.Equal(t, []string{"generic/failover", own.Name, ""}, permitNames(rule.Named(own)))
}
