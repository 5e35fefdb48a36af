package external

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// An isolated Raft leader reports all other replicas as lagging, until they elect one of
// themselves.
func TestRaftElectionIsNotFlaggedAsUnclean(t *testing.T) {
	nodes := target.NodeNames(3)
	for _, cleanElectionsOnly := range []bool{false, true} {
		m, flagged := New(Config{Found: target.Found{Nodes: nodes, Unforced: cleanElectionsOnly}}).monitor, false
		m.startRecording(func(op histories.Op) (histories.Op, error) {
			flagged = flagged || op.Fault == histories.NoteDoubt
			return op, nil
		})
		for _, p := range []harness.Partition{
			{Leader: "n1", InSync: nodes[:1], Behind: nodes[1:]},
			{Leader: "n2", InSync: nodes[1:], Behind: nodes[:1]},
		} {
			m.applyView(target.View{Up: nodes, Partitions: map[int32]harness.Partition{0: p}}, time.Now())
		}
		require.Equal(t, !cleanElectionsOnly, flagged)
	}
}

func TestTopicLossNeedsConfirmationByAllReplicas(t *testing.T) {
	nodes := target.NodeNames(3)
	for upCount, wantMissing := range map[int]bool{2: false, 3: true} {
		m, start := New(Config{Found: target.Found{Nodes: nodes}}).monitor, time.Now()
		m.startRecording(func(op histories.Op) (histories.Op, error) { return op, nil })
		m.applyView(target.View{Up: nodes, Partitions: map[int32]harness.Partition{0: {Leader: "n1", InSync: nodes}}}, start)
		for _, after := range []time.Duration{0, time.Hour} {
			m.applyView(target.View{Up: nodes[:upCount], Missing: []int32{0}}, start.Add(after))
		}
		require.Equal(t, wantMissing, m.isConfirmedMissing(0))
	}
}
