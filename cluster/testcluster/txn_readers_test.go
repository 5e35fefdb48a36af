package testcluster

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A fetch does not name its group, so the other client's read could be mistaken for the group's.
func TestAnUncommittedReaderHidesNoLostTransaction(t *testing.T) {
	inShop(t, "late abort", "1", func(s *shop) {
		s.begin("a")
		s.lateEnd(false)
		s.send(s.producer, "in", "b")
		s.end(kgo.TryCommit)
		s.transact(kgo.TryCommit, "c")
		require.Equal(s.t, 2, s.client(kgo.ConsumeTopics("out")).PollFetches(s.t.Context()).NumRecords())
		require.Equal(s.t, []string{"c"}, s.consume(kgo.ReadCommitted(), 1))
		s.fails(s.Processed, `"a" .* treat the message as aborted`, "out")
	})
}
