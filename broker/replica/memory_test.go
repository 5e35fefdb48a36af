package replica

import (
	"context"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/records"
	"github.com/assay-project/assay/broker/replication"
)

// memory is the only copy of partition t-0, in memory. All that it has is committed, until a test
// says something else of it.
type memory struct {
	machine *partitions.Machine
	part    *partitions.Index
	end     int64
	frames  map[int64][]byte // payloads by position

	view    replication.View // Part and Visible are filled in
	gone    error            // what View says instead
	reading func()           // is called before a batch is read; nil: nothing is
	failure error            // of the next reads
	reads   int
}

var _ replication.Replica = (*memory)(nil)

func newMemory(t *testing.T) *memory {
	t.Helper()
	m := &memory{machine: partitions.New(0, 1), frames: map[int64][]byte{}, view: replication.View{Epoch: 1, Leading: true, Serves: true, Readable: true}}
	id := uuid.UUID{15: 1}
	require.NoError(t, m.apply(partitions.KindTopic, partitions.AppendTopicPayload(nil, partitions.TopicPayload{ID: id, Partitions: 1, Name: "t"})))
	m.part = m.machine.Partition(id, 0)
	return m
}

func (m *memory) apply(kind uint8, payload []byte) error {
	start := m.end
	m.end += int64(commitlog.FrameOverhead + len(payload))
	m.frames[start] = payload
	return m.machine.Apply(partitions.Frame{Kind: kind, Epoch: 1, Start: start, End: m.end, Payload: payload})
}

func (m *memory) partition() *Frontend {
	return &Frontend{Replica: m, Records: records.NewInspector(records.Limits{}), Counter: nobody{}}
}

func (m *memory) View() (replication.View, error) {
	v := m.view
	v.Part = m.part
	if v.Readable {
		v.Visible = m.part.LogEnd()
	}
	return v, m.gone
}

func (m *memory) Confirm(context.Context, time.Time) error { return nil }

func (m *memory) Append(_ context.Context, batch []byte, _ bool) (replication.Appended, error) {
	base := m.part.LogEnd()
	partitions.StampBatch(batch, base, 1)
	return replication.Appended{BaseOffset: base}, m.apply(partitions.KindBatch, partitions.AppendBatchPayload(nil, m.part.Topic, 0, base, batch))
}

func (m *memory) AppendTxn(ctx context.Context, batch []byte, all bool, _ partitions.Guard) (replication.Appended, error) {
	return m.Append(ctx, batch, all)
}

func (m *memory) AppendBatches(dst []byte, entries []partitions.Entry) ([]byte, error) {
	for _, e := range entries {
		m.reads++
		if m.reading != nil {
			m.reading()
		}
		if m.failure != nil {
			return nil, m.failure
		}
		b, _, err := partitions.DecodeBatchPayload(m.frames[e.Start])
		if err != nil {
			return dst, err
		}
		dst = append(dst, b.Batch...)
	}
	return dst, nil
}

func (m *memory) Remove(_ context.Context, offset int64) (int64, error) {
	err := m.apply(partitions.KindStart, partitions.AppendStartPayload(nil, partitions.StartPayload{Topic: m.part.Topic, Offset: offset}))
	return m.part.LogStart(), err
}

func (m *memory) Watch(wake chan<- struct{}) func() { return m.part.Watch(wake) }

// nobody counts what clients do.
type nobody struct{}

func (nobody) Produced(int, error) {}
func (nobody) Fetched(int)         {}

func (m *memory) Setting(string) string { return "" }
