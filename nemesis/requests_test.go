package nemesis

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
)

func TestRequestFaults(t *testing.T) {
	set, err := NewSet(Builtin()...)
	require.NoError(t, err)
	for _, c := range []struct {
		fault, role, variant   string
		reorders, affectsNodes bool
	}{
		{"hold/EndTxn", RoleAll, "EndTxn", true, false},
		{"hold/InitProducerID", RoleAll, "InitProducerId", true, false},
		{"hold:txn-coordinator/endtxn/response", RoleTxnCoordinator, "EndTxn", false, false},
		{"drop:leader/Produce", RoleLeader, "Produce", false, false},
		{"hold/heartbeat", RoleOne, "heartbeat", false, true},
	} {
		spec, err := set.Parse(c.fault)
		require.NoError(t, err)
		require.Equal(t, []string{c.role, c.variant}, []string{spec.Role, spec.Shape})
		s := histories.Strike{Traits: set.Traits(c.fault), Harm: histories.HarmNone}
		require.Equal(t, c.reorders, s.Has(histories.ReordersRequests), c.fault)
		require.Equal(t, c.affectsNodes, s.DisturbsNodes(), c.fault)
	}
	for fault, want := range map[string]string{
		"hold/EndTx":           "EndTxn",
		"drop/EndTxn/reply":    "want only response",
		"hold/append/response": "unexpected text",
	} {
		_, err := set.Parse(fault)
		require.ErrorContains(t, err, want)
	}
}
