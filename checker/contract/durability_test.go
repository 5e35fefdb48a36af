package contract_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
)

func TestWhenAckedFollowsFromTheRules(t *testing.T) {
	const flushed, cached = contract.Flushed, contract.Cached
	rules := func(all ...contract.Rule) contract.Promise { return contract.Promise{Permitted: contract.All(all...)} }
	for name, tt := range map[string]struct {
		promise        contract.Promise
		copies, synced int
	}{
		"no rule":                {contract.Promise{}, 1, 0},
		"one copy":               {rules(contract.OneCopy(flushed)), 1, 1},
		"majority":               {rules(contract.Majority(flushed), contract.WipedVoters(flushed)), 3, 3},
		"renamed":                {rules(contract.Copies(2, flushed).Named(contract.Exemptions()[0])), 2, 2},
		"cached majority":        {rules(contract.Majority(cached)), 3, 0},
		"power loss is exempt":   {rules(contract.Majority(flushed), contract.WipedVoters(cached)), 3, 0},
		"any failover is exempt": {rules(contract.Majority(flushed), contract.OnFailover(contract.AckFull)), 1, 1},
		"a cached leader":        {rules(contract.OneCopy(cached), contract.OnFailover(contract.AckFull)), 1, 0},
		"only acks=1 is exempt":  {rules(contract.Majority(flushed), contract.OnFailover(contract.AckLeader)), 3, 3},
		"a rule that needs a real run": {rules(func(f contract.Facts) []contract.Permit {
			return []contract.Permit{{From: f.Promotions[0].From}}
		}), 1, 0},
		"stated":                  {contract.Promise{Copies: 2, Acked: &contract.Durability{}, Permitted: contract.OneCopy(flushed)}, 2, 0},
		"nothing is acknowledged": {contract.Promise{NoAcks: true, Acked: new(flushed.On(2))}, 0, 0},
	} {
		copies, d := tt.promise.WhenAcked([]string{"n1", "n2", "n3", "n4", "n5"})
		require.Equal(t, []int{tt.copies, tt.synced, tt.synced}, []int{copies, d.Written, d.Synced}, name)
	}
}

func TestCopiesNeedNotBeStatedTwice(t *testing.T) {
	groups := map[int][]string{0: {"n1", "n2", "n3", "n4", "n5"}, 1: {"n1", "n2", "n3"}}
	majority := contract.Majority(contract.Flushed)
	require.Equal(t, 2, contract.Promise{Permitted: majority}.WithCopies(groups).Copies, "the smallest group")
	require.Equal(t, 3, contract.Promise{Acked: new(contract.Cached.On(3))}.WithCopies(groups).Copies)
	require.Equal(t, 1, contract.Promise{Copies: 1, Permitted: majority}.WithCopies(groups).Copies)
	require.Zero(t, contract.Promise{Permitted: majority}.WithCopies(nil).Copies)
}
