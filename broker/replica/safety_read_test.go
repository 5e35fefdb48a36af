package replica

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/replication"
)

// oneMessage is a partition with one message.
func oneMessage(t *testing.T) (m *memory, size int) {
	t.Helper()
	m = newMemory(t)
	b := timedBatch(false, 10, 10)
	_, err := m.Append(context.Background(), b, true)
	require.NoError(t, err)
	return m, len(b)
}

// Argument: a consumer asks where an epoch ended, to find out whether what it read was cut off. The
// answer of a follower that serves reads and lags behind, of a handle from before a truncation, or
// under another epoch than the client's, would send it back, or past what it has not read.
func TestSafetyEpochEnd(t *testing.T) {
	for _, c := range []struct {
		what        string
		view        replication.View
		gone        error
		leaderEpoch int32
		want        error
	}{
		{what: "the leader", view: replication.View{Epoch: 3, Leading: true}, leaderEpoch: 3},
		{what: "no epoch given", view: replication.View{Epoch: 3, Leading: true}, leaderEpoch: -1},
		{what: "a follower that serves", view: replication.View{Epoch: 3, Serves: true, Readable: true}, leaderEpoch: 3, want: kerr.NotLeaderForPartition},
		{what: "cut and built anew", view: replication.View{Epoch: 3, Leading: true}, gone: kerr.UnknownTopicOrPartition, leaderEpoch: 3, want: kerr.UnknownTopicOrPartition},
		{what: "an older epoch", view: replication.View{Epoch: 3, Leading: true}, leaderEpoch: 2, want: kerr.FencedLeaderEpoch},
		{what: "a newer epoch", view: replication.View{Epoch: 3, Leading: true}, leaderEpoch: 4, want: kerr.UnknownLeaderEpoch},
	} {
		t.Run(c.what, func(t *testing.T) {
			m, _ := oneMessage(t)
			m.view, m.gone = c.view, c.gone
			epoch, end, err := m.partition().EpochEnd(2, c.leaderEpoch)
			require.ErrorIs(t, err, c.want)
			if c.want == nil {
				require.EqualValues(t, 1, epoch)
				require.EqualValues(t, 1, end)
			}
		})
	}
}

// Arguments: what a reader is shown and then not again, and what it is shown instead of something
// else. A leader that does not know yet what was committed; a log that is being cut; a log that was
// cut while it was read, whatever is in that place now; and a place that cannot be read.
func TestSafetyReads(t *testing.T) {
	for _, c := range []struct {
		what   string
		before func(m *memory)
		during func(m *memory) // while the batch is read
		as     kafka.Reader
		want   error
	}{
		{what: "all is well"},
		{what: "committed is not known", before: func(m *memory) { m.view.Readable = false }, want: kerr.OffsetNotAvailable},
		{what: "a follower that serves nobody", before: func(m *memory) { m.view = replication.View{Epoch: 1} }, want: kerr.NotLeaderForPartition},
		{what: "the same, for a scanner", before: func(m *memory) { m.view = replication.View{Epoch: 1} }, as: kafka.Scanner},
		{what: "being cut", before: func(m *memory) { m.view.Rebuilding = true }, want: kerr.OffsetNotAvailable},
		{what: "being cut, for a scanner", before: func(m *memory) { m.view.Rebuilding = true }, as: kafka.Scanner, want: kerr.OffsetNotAvailable},
		{what: "deleted", before: func(m *memory) { m.gone = kerr.UnknownTopicOrPartition }, want: kerr.UnknownTopicOrPartition},
		{what: "cut meanwhile", during: func(m *memory) { m.view.Cut++ }, want: kerr.OffsetNotAvailable},
		{what: "being cut meanwhile", during: func(m *memory) { m.view.Rebuilding = true }, want: kerr.OffsetNotAvailable},
		{what: "gone meanwhile", during: func(m *memory) { m.gone, m.failure = kerr.UnknownTopicOrPartition, commitlog.ErrPosition }, want: kerr.OffsetNotAvailable},
		{what: "damaged", during: func(m *memory) { m.failure = errors.New("bad sector") }, want: kerr.KafkaStorageError},
	} {
		t.Run(c.what, func(t *testing.T) {
			m, size := oneMessage(t)
			if c.before != nil {
				c.before(m)
			}
			if c.during != nil {
				m.reading = func() { c.during(m) }
			}
			got, err := m.partition().Read(nil, kafka.Query{As: c.as, MaxBytes: 1 << 20, AtLeastOne: true, LeaderEpoch: -1})
			if c.want == nil {
				require.NoError(t, err)
				require.EqualValues(t, 1, got.Committed, "the end that is stated is that of what is shown")
				require.Len(t, got.Batches, size)
				return
			}
			require.ErrorIs(t, err, c.want)
		})
	}
}

// A batch that is larger than asked for, and need not be returned, is not read from the disk
// either: a Fetch may ask for a hundred thousand.
func TestNothingIsReadInVain(t *testing.T) {
	m, size := oneMessage(t)
	for _, maxBytes := range []int{0, 1, size - 1} {
		got, err := m.partition().Read(nil, kafka.Query{As: kafka.Consumer, Offset: 0, MaxBytes: maxBytes, LeaderEpoch: -1})
		require.NoError(t, err)
		require.Empty(t, got.Batches)
		require.EqualValues(t, 1, got.Committed)
	}
	require.Zero(t, m.reads)
}
