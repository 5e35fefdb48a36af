package coordinator

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A commit of an earlier epoch counts only if nobody else can have had its partitions since.
func TestCommitOfAnEarlierEpoch(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.beater("a"), w.beater("b")
		commit := func(epoch int32, of ...partition) int16 {
			req := commitRequest("a", epoch, "a", 1)
			req.Topics[0].Partitions = nil
			for _, p := range of {
				req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p.Number})
			}
			return commitCode(ask[*kmsg.OffsetCommitResponse](w, req))
		}
		a.beat()
		first := a.epoch
		b.beat()
		a.beat()
		a.beat()
		require.Equal(t, 2, b.beat())
		require.Greater(t, a.epoch, first)
		kept, moved := a.owned[0], b.owned[0]
		w.is(nil, commit(first, kept))
		w.is(kerr.StaleMemberEpoch, commit(first, moved))
		w.is(kerr.StaleMemberEpoch, commit(first, kept, moved))
		w.is(kerr.StaleMemberEpoch, commit(0, kept))

		b.leave(epochLeave)
		require.Equal(t, 4, a.beat())
		w.is(nil, commit(first, kept))
		w.is(kerr.StaleMemberEpoch, commit(first, moved))
		w.failover()
		w.is(kerr.StaleMemberEpoch, commit(first, moved))
		w.is(nil, commit(a.epoch, moved))
	})
}
