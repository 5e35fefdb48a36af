package produce

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/partitions"
)

// memory is a log that keeps only its index.
type memory struct {
	machine *partitions.Machine
	end     int64
	full    error
}

func (m *memory) Admit() error { return m.full }

func (m *memory) Write(part *partitions.Index, b *Batch) (int64, error) {
	return m.apply(partitions.KindBatch, partitions.AppendBatchPayload(nil, part.Topic, part.Number, b.Base, b.Data))
}

func (m *memory) apply(kind uint8, payload []byte) (int64, error) {
	start := m.end
	m.end += int64(len(payload))
	return m.end, m.machine.Apply(partitions.Frame{Kind: kind, Epoch: 3, Start: start, End: m.end, Payload: payload})
}

func TestStore(t *testing.T) {
	log, id := &memory{machine: partitions.New(0, 1)}, uuid.UUID{1}
	_, err := log.apply(partitions.KindTopic, partitions.AppendTopicPayload(nil, partitions.TopicPayload{ID: id, Partitions: 1, Name: "t"}))
	require.NoError(t, err)
	part := log.machine.Partition(id, 0)
	store := func(sequence int32) (*Batch, error) {
		two := kmsg.RecordBatch{Length: 49, Magic: 2, ProducerID: 7, FirstSequence: sequence, NumRecords: 2, LastOffsetDelta: 1}
		b, err := Parse(two.AppendTo(nil))
		require.NoError(t, err)
		return b, b.Store(log, part, 3, partitions.Guard{})
	}
	_, err = store(0)
	require.NoError(t, err)
	first, err := store(2)
	require.NoError(t, err)
	require.Equal(t, []int64{2, 4, log.end}, []int64{first.Base, first.Next(), first.End})
	require.False(t, first.Duplicate)
	require.Nil(t, first.Data)

	log.full = kerr.KafkaStorageError
	again, err := store(2)
	require.NoError(t, err, "a duplicate needs no room")
	require.True(t, again.Duplicate)
	require.Equal(t, []int64{first.Base, first.End}, []int64{again.Base, again.End})
	_, err = store(4)
	require.ErrorIs(t, err, log.full)
	require.False(t, OutOfSequence(err))
	_, err = store(5)
	require.True(t, OutOfSequence(err))
	require.EqualValues(t, 4, part.LogEnd())

	_, err = Parse([]byte("short"))
	require.ErrorIs(t, err, kerr.CorruptMessage)
}
