package contract_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// rulingUnder returns whether a rule allows an anomaly, forbids it or leaves it unspecified, given
// the facts.
func rulingUnder(rule contract.Rule, f contract.Facts, class checker.Class, c contract.Case) string {
	k, _ := contract.Promise{Permitted: rule}.After(f)
	if ok, _ := k.Covers(class, c); ok {
		return "permitted"
	}
	if ok, _ := k.Unspecified().Covers(class, c); ok {
		return "unspecified"
	}
	return "forbidden"
}

func TestUnspecifiedExemptions(t *testing.T) {
	duplicates := contract.Anytime("at least once", checker.Duplicate)
	require.Equal(t, "permitted", rulingUnder(duplicates, contract.Facts{}, checker.Duplicate, contract.Case{}))
	require.Equal(t, "unspecified", rulingUnder(contract.Doubtful(duplicates), contract.Facts{}, checker.Duplicate, contract.Case{}))
	require.Equal(t, "permitted", rulingUnder(contract.All(contract.Doubtful(duplicates), duplicates), contract.Facts{}, checker.Duplicate, contract.Case{}))
	require.Equal(t, "forbidden", rulingUnder(contract.Doubtful(duplicates), contract.Facts{}, checker.LostWrite, contract.Case{}))

	unreliableEnv := contract.Facts{Caveats: []string{"blind"}, Damages: []contract.Damage{{Harm: histories.HarmUnsynced, Node: "n1"}}}
	nodeDown := func(node string) contract.Case { return contract.Case{Stall: true, Down: &contract.Down{Node: node}} }
	require.Equal(t, "unspecified", rulingUnder(nil, unreliableEnv, checker.LostWrite, contract.Case{Ack: contract.AckFull}))
	require.Equal(t, "unspecified", rulingUnder(nil, unreliableEnv, checker.Stall, nodeDown("n1")))
	require.Equal(t, "forbidden", rulingUnder(nil, unreliableEnv, checker.Stall, nodeDown("n2")))
	require.Equal(t, "forbidden", rulingUnder(nil, unreliableEnv, checker.Phantom, contract.Case{}))
}

func TestOnFailover(t *testing.T) {
	const s = int64(1e9)
	rule, killed := contract.OnFailover(contract.AckLeader), contract.Facts{Strikes: []contract.Strike{{From: 10 * s, Until: 12 * s}}}
	lost := func(sent int64, ack contract.Ack) string {
		return rulingUnder(rule, killed, checker.LostWrite, contract.Case{Began: sent * s, Seen: 60 * s, Ack: ack})
	}
	require.Equal(t, "permitted", lost(9, contract.AckLeader))
	require.Equal(t, "unspecified", lost(40, contract.AckLeader))
	require.Equal(t, "forbidden", lost(9, contract.AckFull))
}
