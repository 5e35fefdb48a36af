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

// No catch-up is recorded. Each fault lasts 1 s, and the loss is seen at 60 s.
func TestExemptionEndsWithoutARecordedCatchUp(t *testing.T) {
	const s = int64(1e9)
	fault := func(harm histories.Harm, node string, from int64) contract.Damage {
		return contract.Damage{Harm: harm, Node: node, Group: contract.AnyGroup, From: from * s, Over: (from + 1) * s, Until: histories.Never}
	}
	type faults = []contract.Damage
	power := func(node string, from int64) contract.Damage { return fault(histories.HarmUnsynced, node, from) }
	single := contract.Promise{Permitted: contract.OneCopy(contract.Cached), SingleNode: true}
	several := contract.Promise{Permitted: contract.Copies(2, contract.Cached)}
	for name, c := range map[string]struct {
		promise contract.Promise
		faults  faults
		sent    int64
		want    string
	}{
		"one node, sent before the restart":      {single, faults{power("n1", 10)}, 11*s - 1, "allowed"},
		"one node, sent after the restart":       {single, faults{power("n1", 10)}, 11*s + 1, "forbidden"},
		"one node, sent before the next fault":   {single, faults{power("n1", 10), power("n1", 30)}, 20 * s, "allowed"},
		"one node, sent after a wipe":            {single, faults{fault(histories.HarmDisk, "n1", 10)}, 20 * s, "forbidden"},
		"one node, sent to a corrupt disk":       {single, faults{fault(histories.HarmBits, "n1", 10)}, 20 * s, "allowed"},
		"several nodes, sent before the restart": {several, faults{power("n1", 10), power("n2", 10)}, 5 * s, "allowed"},
		"several nodes, sent after the restart":  {several, faults{power("n1", 10), power("n2", 10)}, 20 * s, "unspecified"},
		"several nodes, damaged in turn":         {several, faults{power("n1", 10), power("n2", 30)}, 5 * s, "unspecified"},
		"several nodes, too few damaged":         {several, faults{power("n1", 10)}, 5 * s, "forbidden"},
	} {
		k, _ := c.promise.After(contract.Facts{Damages: c.faults})
		loss, got := contract.Case{Began: c.sent, Seen: 60 * s}, "forbidden"
		if isAllowed, _ := k.Covers(checker.LostWrite, loss); isAllowed {
			got = "allowed"
		} else if isUnspecified, _ := k.Unspecified().Covers(checker.LostWrite, loss); isUnspecified {
			got = "unspecified"
		}
		require.Equal(t, c.want, got, name)
	}

	k, _ := single.After(contract.Facts{Damages: faults{power("n1", 10)}, Members: map[int][]string{0: {"n1"}}})
	isAllowed, _ := k.Covers(checker.LostWrite, contract.Case{Began: 20 * s, Seen: 60 * s})
	require.False(t, isAllowed, "a single node has nothing to catch up with, even if it is a known member")
}

func TestBuiltinRulesCoverOnlyWhatTheirFaultCanLose(t *testing.T) {
	for impact, want := range map[histories.Harm]contract.Mechanism{
		histories.HarmBits: contract.Corruption, histories.HarmDisk: contract.LostDisk, histories.HarmUnsynced: contract.UnflushedData,
	} {
		facts := contract.Facts{
			Strikes: []contract.Strike{{From: 90e9, Until: 91e9, Nodes: []string{"n1"}}},
			Damages: []contract.Damage{{Harm: impact, Node: "n1", From: 90e9, Over: 91e9, Until: 92e9}},
		}
		require.Equal(t, want, contract.OneCopy(contract.Cached)(facts)[0].Mechanism)
		require.Equal(t, want, contract.WipedVoters(contract.Cached)(facts)[0].Mechanism)
		require.Equal(t, contract.Failover, contract.OnFailover(contract.AckLeader)(facts)[0].Mechanism)
	}
}
