package reference

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/replication/isr"
	"github.com/assay-project/assay/harness"
)

// The others may still name a wiped node as the leader. It has joined only when it has heard what
// its new disk means for the partition: that may need an operator.
func TestWipedNodeJoinsWhenItHasHeard(t *testing.T) {
	stale := isr.Part{Name: "log", Leader: 2, Replicas: []int32{1, 2}, ISR: []int32{2}}
	led, stranded := stale, stale
	led.Leader, stranded.Leader = 1, -1
	for want, heard := range map[string][]isr.Part{"n2 has no metadata for log-0": nil, "there is no leader for log-0": {stranded}, "": {led}} {
		v := view{
			nodes: map[harness.NodeID]isr.Status{
				"n1": {Node: 1, Alive: []int32{1, 2}, Parts: []isr.Part{stale}},
				"n2": {Node: 2, Alive: []int32{1, 2}, Parts: heard},
			},
			parts: map[partKey]*partition{{}: {latest: append(heard, stale)[0]}},
		}
		if want == "" {
			require.NoError(t, v.joined("n2"))
		} else {
			require.EqualError(t, v.joined("n2"), want)
		}
	}
}

func TestVoteNeedsThePresentDisk(t *testing.T) {
	quorum := isr.Quorum{Voters: []consensus.ID{{Node: 1, Disk: "a"}, {Node: 2, Disk: "old"}}}
	v := view{nodes: map[harness.NodeID]isr.Status{"n1": {Node: 1, Disk: "a", Quorum: quorum}, "n2": {Node: 2, Disk: "new", Quorum: quorum}}}
	require.True(t, v.votes("n1"))
	require.False(t, v.votes("n2"))
}
