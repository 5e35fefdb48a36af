package contract_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

func TestBuiltinRulesAllowLossOnlyAfterEnoughDamage(t *testing.T) {
	const s = int64(1e9)
	damage := func(harm histories.Harm, node string, from int64) contract.Damage {
		return contract.Damage{Harm: harm, Node: node, From: from * s, Over: (from + 1) * s, Until: (from + 2) * s}
	}
	wipe, power := damage(histories.HarmDisk, "n1", 10), damage(histories.HarmUnsynced, "n1", 10)
	concurrent, later, otherGroup := damage(histories.HarmDisk, "n2", 11), damage(histories.HarmDisk, "n2", 13), damage(histories.HarmDisk, "n4", 11)
	otherGroup.Group = 1
	for _, c := range []struct {
		name    string
		rule    contract.Rule
		damages []contract.Damage
		want    bool
	}{
		{"one copy, wiped", contract.OneCopy(contract.Flushed), []contract.Damage{wipe}, true},
		{"one flushed copy, power loss", contract.OneCopy(contract.Flushed), []contract.Damage{power}, false},
		{"one cached copy, power loss", contract.OneCopy(contract.Cached), []contract.Damage{power}, true},
		{"one copy, full disk", contract.OneCopy(contract.Cached), []contract.Damage{damage(histories.HarmWrites, "n1", 10)}, false},
		{"two copies, one wiped", contract.Copies(2, contract.Flushed), []contract.Damage{wipe}, false},
		{"two copies, one wiped twice", contract.Copies(2, contract.Flushed), []contract.Damage{wipe, damage(histories.HarmDisk, "n1", 11)}, false},
		{"two copies, both wiped", contract.Copies(2, contract.Flushed), []contract.Damage{wipe, concurrent}, true},
		{"two copies, the first had caught up", contract.Copies(2, contract.Flushed), []contract.Damage{wipe, later}, false},
		{"two copies, the other in another group", contract.Copies(2, contract.Flushed), []contract.Damage{wipe, otherGroup}, false},
		{"a majority, one of three", contract.Majority(contract.Flushed), []contract.Damage{wipe}, false},
		{"a majority, two of three", contract.Majority(contract.Flushed), []contract.Damage{wipe, concurrent}, true},
		{"a wiped voter", contract.All(contract.Majority(contract.Flushed), contract.WipedVoters(contract.Flushed)), []contract.Damage{wipe}, true},
	} {
		k, _ := contract.Promise{Permitted: c.rule}.After(contract.Facts{Damages: c.damages, Members: map[int][]string{0: {"n1", "n2", "n3"}}})
		ok, _ := k.Covers(checker.LostWrite, contract.Case{Began: 5 * s, Seen: 60 * s})
		require.Equal(t, c.want, ok, c.name)
		ok, _ = k.Covers(checker.LostWrite, contract.Case{Began: 20 * s, Seen: 60 * s})
		require.False(t, ok, "%s: sent when all had caught up", c.name)
	}
}
