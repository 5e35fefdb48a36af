package fleet

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/nodes/agent"
)

func ruleBetween(from, to harness.NodeID) harness.Rule {
	return harness.Rule{From: harness.Endpoint{Node: from}, To: harness.Endpoint{Node: to}}
}

func TestRulesAreAssignedToSenderOrReceiver(t *testing.T) {
	addr := func(n harness.NodeID) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, n[1] - '0'}) }
	addr1, addr2 := addr("n1"), addr("n2")
	slow := ruleBetween("n1", "n2")
	slow.DelayMin, slow.DelayMax = time.Millisecond, 2*time.Millisecond
	lossy := ruleBetween("n1", "n2")
	lossy.Loss = 0.5
	dropAll := ruleBetween("n1", "n2")
	dropAll.Drop = true
	client := harness.Rule{From: harness.Endpoint{Process: 1}, To: harness.Endpoint{Node: "n2"}, Drop: true}
	for name, tc := range map[string]struct {
		rule     harness.Rule
		frozen   harness.NodeID
		sender   []agent.Rule
		receiver []agent.Rule
	}{
		"the receiver drops":               {dropAll, "", []agent.Rule{}, []agent.Rule{{ID: "s1", Dir: agent.In, Peer: addr1, Drop: true}}},
		"the receiver applies packet loss": {lossy, "", []agent.Rule{}, []agent.Rule{{ID: "s1", Dir: agent.In, Peer: addr1, Loss: 0.5}}},
		"the sender delays": {slow, "", []agent.Rule{{ID: "s1", Dir: agent.Out, Peer: addr2, DelayMin: slow.DelayMin, DelayMax: slow.DelayMax}},
			[]agent.Rule{}},
		"the sender drops for a frozen receiver": {dropAll, "n2", []agent.Rule{{ID: "s1", Dir: agent.Out, Peer: addr2, Drop: true}},
			[]agent.Rule{{ID: "s1", Dir: agent.In, Peer: addr1, Drop: true}}},
		"a frozen sender needs no extra rule": {dropAll, "n1", []agent.Rule{}, []agent.Rule{{ID: "s1", Dir: agent.In, Peer: addr1, Drop: true}}},
		"client rules are omitted":            {client, "", []agent.Rule{}, []agent.Rule{}},
	} {
		t.Run(name, func(t *testing.T) {
			var rules NetworkRules
			fault := rules.Add([]harness.Rule{tc.rule}, map[harness.NodeID]bool{tc.frozen: true})
			require.Equal(t, tc.sender, rules.RulesFor("n1", addr, nil).Rules)
			require.Equal(t, tc.receiver, rules.RulesFor("n2", addr, nil).Rules)
			require.Empty(t, rules.RulesFor("n3", addr, nil).Rules)
			require.True(t, rules.HasActive())
			rules.Remove(fault)
			require.False(t, rules.HasActive())
			require.Empty(t, rules.RulesFor("n1", addr, nil).Rules)
		})
	}
}

// An agent's report may arrive after a fault's removal, for example when another fault is healed.
// It still counts until the effect is collected.
func TestRemovedFaultStillAccumulatesCounts(t *testing.T) {
	var rules NetworkRules
	fault := rules.Add(nil, nil)
	rules.Remove(fault)
	rules.AddCounts(agent.Report{Counts: map[string]agent.Counts{fault.ID: {Dropped: 3, Delayed: 2}, "s99": {Dropped: 1}}})
	rules.AddCounts(agent.Report{Counts: map[string]agent.Counts{fault.ID: {Dropped: 4}}})
	require.Equal(t, harness.Effect{Count: 9, Text: "7 packets dropped, 2 packets delayed"}, rules.CollectEffect(fault, 0))
}
