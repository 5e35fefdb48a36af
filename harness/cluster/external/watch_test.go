package external

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// A leader that is cut off says that all others lag, until they have elected one of them.
func TestAnElectionOfRaftIsNotDoubted(t *testing.T) {
	nodes := target.NodeNames(3)
	for _, unforced := range []bool{false, true} {
		w, doubted := New(Config{Found: target.Found{Nodes: nodes, Unforced: unforced}}).watch, false
		w.Witness(func(op histories.Op) (histories.Op, error) {
			doubted = doubted || op.Fault == histories.NoteDoubt
			return op, nil
		})
		for _, p := range []harness.Partition{
			{Leader: "n1", InSync: nodes[:1], Behind: nodes[1:]},
			{Leader: "n2", InSync: nodes[1:], Behind: nodes[:1]},
		} {
			w.take(target.View{Up: nodes, Partitions: map[int32]harness.Partition{0: p}}, time.Now())
		}
		require.Equal(t, !unforced, doubted)
	}
}

func TestTopicIsGoneOnlyIfAllReplicasDenyIt(t *testing.T) {
	nodes := target.NodeNames(3)
	for up, gone := range map[int]bool{2: false, 3: true} {
		w, start := New(Config{Found: target.Found{Nodes: nodes}}).watch, time.Now()
		w.Witness(func(op histories.Op) (histories.Op, error) { return op, nil })
		w.take(target.View{Up: nodes, Partitions: map[int32]harness.Partition{0: {Leader: "n1", InSync: nodes}}}, start)
		for _, after := range []time.Duration{0, time.Hour} {
			w.take(target.View{Up: nodes[:up], Missing: []int32{0}}, start.Add(after))
		}
		require.Equal(t, gone, w.isGone(0))
	}
}
