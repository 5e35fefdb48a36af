package masterslave

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// A node reports its partition offsets for the requested topics, both in status responses and
// during a promotion.
func TestStatusReportsPartitionOffsets(t *testing.T) {
	runCluster(t, 3, syncOptions(), func(cl *testCluster) {
		cl.startWithTopic()
		cl.produceAcked(1, 7)
		cl.awaitHealthy(0)
		queryOffsets := func(id int32, topics ...string) []replication.Holding {
			s, err := QueryStatus(context.Background(), cl.Admin.Dial, cl.Members[id-1].Peer, topics...)
			require.NoError(t, err)
			return s.Holds
		}
		for _, id := range cl.NodeIDs() {
			require.Empty(t, queryOffsets(id))
			require.Empty(t, queryOffsets(id, "u"))
			got := queryOffsets(id, "u", "t")
			require.NotEmpty(t, got)
			require.EqualValues(t, 7, got[0].End)
			require.LessOrEqual(t, got[0].Flushed, got[0].End)
			require.InDelta(t, 7, got[0].Committed, 1, "a follower learns the high watermark with the next frame")
		}
		res, err := Promote(context.Background(), protocol.PromoteRequest{Node: 2}, cl.Members, cl.Admin.Dial, WithHoldings("t"))
		require.NoError(t, err)
		require.Len(t, res.Answers, 3)
		for _, a := range res.Answers {
			require.EqualValues(t, 7, a.Holds[0].End)
		}
	})
}
