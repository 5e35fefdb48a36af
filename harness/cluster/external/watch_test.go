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
