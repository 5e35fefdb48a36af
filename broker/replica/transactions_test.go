package replica

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/records"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/trials"
)

// modelRecord is one offset of the model's log. Its producer is -1 outside transactions.
type modelRecord struct {
	producer       int64
	key            string
	marker, commit bool
}

// txnModel drives a partition index, and derives the expected reads from a plain list of records.
type txnModel struct {
	*memory
	t   *testing.T
	rng *rand.Rand

	records    []modelRecord
	log        []partitions.Frame
	committed  int                    // number of frames
	start      savedImage             // of the log
	checkpoint savedImage             // its image is nil if there is none
	compaction *partitions.Compaction // nil: the topic is not compacted
	now        int64
}

// savedImage is the state after a number of frames.
type savedImage struct {
	frames int
	image  []byte
}

func newTxnModel(t *testing.T, seed uint64) *txnModel {
	m := &txnModel{memory: newMemory(t), t: t, rng: rand.New(rand.NewPCG(seed, 0)), committed: 1, now: 1}
	m.log, m.start = []partitions.Frame{{End: m.end}}, m.save(m.machine, 1)
	return m
}

func (m *txnModel) View() (replication.View, error) {
	v, err := m.memory.View()
	v.Visible = m.highWatermark()
	return v, err
}

func (m *txnModel) highWatermark() int64 { return m.part.HighWatermark(m.log[m.committed-1].End) }

func (m *txnModel) frontend() *Frontend { return &Frontend{Replica: m, Counter: nobody{}} }

// between returns a random number from low to high, both included.
func (m *txnModel) between(low, high int) int { return low + m.rng.IntN(high-low+1) }

func (m *txnModel) frame(kind uint8, payload []byte) {
	start := m.end
	require.NoError(m.t, m.apply(kind, payload))
	m.log = append(m.log, partitions.Frame{Kind: kind, Epoch: 1, Start: start, End: m.end, Payload: payload})
}

func (m *txnModel) batch(b []byte) {
	partitions.StampBatch(b, m.part.LogEnd(), 1)
	m.frame(partitions.KindBatch, partitions.AppendBatchPayload(nil, m.part.Topic, 0, m.part.LogEnd(), b))
}

func (m *txnModel) write(producer int64, keys ...string) {
	b := kmsg.RecordBatch{
		Magic: 2, ProducerID: producer, FirstTimestamp: m.now, NumRecords: int32(len(keys)), LastOffsetDelta: int32(len(keys) - 1),
	}
	if producer >= 0 {
		b.Attributes = 0x10
	}
	for i, key := range keys {
		body := (&kmsg.Record{OffsetDelta: int32(i), Key: []byte(key), Value: []byte("v")}).AppendTo(nil)[1:]
		b.Records = append(binary.AppendVarint(b.Records, int64(len(body))), body...)
		m.records = append(m.records, modelRecord{producer: producer, key: key})
	}
	b.Length = int32(49 + len(b.Records))
	m.batch(b.AppendTo(nil))
}

func (m *txnModel) mark(producer int64, commit bool) {
	m.records = append(m.records, modelRecord{producer: producer, marker: true, commit: commit})
	m.batch(records.Marker{ProducerID: producer, Commit: commit}.Batch(m.now))
}

// deleteRecords is committed at once, because segments go only after that.
func (m *txnModel) deleteRecords(before int64) {
	m.frame(partitions.KindStart, partitions.AppendStartPayload(nil, partitions.StartPayload{Topic: m.part.Topic, Offset: before}))
	m.committed = len(m.log)
}

func (m *txnModel) source() partitions.Source {
	return partitions.Source{
		Closed: m.end, Committed: m.log[m.committed-1].End, Now: m.now,
		Read: func(_ *partitions.Index, entries []partitions.Entry) ([]byte, error) {
			return m.AppendBatches(nil, entries)
		},
	}
}

func (m *txnModel) compact() {
	if m.compaction != nil {
		require.NoError(m.t, m.part.Compact(m.compaction, m.source()))
	}
}

func (m *txnModel) save(machine *partitions.Machine, frames int) savedImage {
	var b bytes.Buffer
	_, err := machine.Image().WriteTo(&b)
	require.NoError(m.t, err)
	return savedImage{frames, b.Bytes()}
}

func (m *txnModel) load(s savedImage, frames int) *partitions.Machine {
	machine, err := partitions.Load(bytes.NewReader(s.image), 0, 1)
	require.NoError(m.t, err)
	for _, f := range m.log[s.frames:frames] {
		require.NoError(m.t, machine.Apply(f))
	}
	return machine
}

// removeSegments moves the start of the log, which carries the remaining records.
func (m *txnModel) removeSegments(frames int, c *partitions.Compaction) {
	old := m.load(m.start, frames)
	cargo := []partitions.Cargo{{Part: m.part, Start: m.part.LogStart(), Compaction: c}}
	require.NoError(m.t, old.Carry(m.log[frames-1].End, cargo, m.source()))
	m.start = m.save(old, frames)
	m.machine.Adopt(old)
	for _, f := range m.log[:frames] {
		delete(m.frames, f.Start)
	}
}

// restart truncates the log to a number of frames, and rebuilds the index.
func (m *txnModel) restart(frames int) {
	m.log, m.end = m.log[:frames], m.log[frames-1].End
	if m.checkpoint.frames > frames || m.checkpoint.frames < m.start.frames {
		m.checkpoint = savedImage{}
		m.machine = m.load(m.start, frames)
	} else {
		m.machine = m.load(m.checkpoint, frames)
		m.machine.Adopt(m.load(m.start, m.start.frames))
	}
	m.part = m.machine.Partition(m.part.Topic, 0)
	m.records = m.records[:m.part.LogEnd()]
}

func (m *txnModel) step() {
	keys := []string{"a", "b", "c", "\x00\x00\x00\x00", "\x00\x00\x00\x01", fmt.Sprint(m.now)} // with those of markers
	m.now++
	switch x := m.rng.IntN(100); {
	case x < 35:
		m.rng.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		m.write(m.rng.Int64N(4)-1, keys[:m.between(1, 3)]...)
	case x < 60:
		m.mark(m.rng.Int64N(3), m.rng.IntN(2) == 0)
	case x < 76:
		m.committed = m.between(m.committed, len(m.log))
	case x < 84:
		m.compact()
	case x < 87:
		m.checkpoint = m.save(m.machine, len(m.log))
	case x < 91:
		m.removeSegments(m.between(m.start.frames, m.committed), m.compaction)
	case x < 92: // as after a change of cleanup.policy
		m.removeSegments(m.between(m.start.frames, m.committed), nil)
	case x < 94:
		m.deleteRecords(int64(m.between(int(m.part.LogStart()), int(m.highWatermark()))))
	case x < 98:
		m.restart(m.between(m.committed, len(m.log)))
	default: // an unclean election, which also removes committed markers
		for m.committed > m.start.frames && m.log[m.committed-1].Kind == partitions.KindBatch && m.rng.IntN(10) > 0 {
			m.committed--
		}
		m.restart(m.committed)
	}
}

// expected returns the last stable offset, and the offsets of the committed records below it.
func (m *txnModel) expected() (stable int64, visible []int64) {
	log, start := m.records[:m.highWatermark()], m.part.LogStart()
	for i, r := range log {
		end := slices.IndexFunc(log[i:], func(o modelRecord) bool { return o.marker && o.producer == r.producer })
		if r.producer >= 0 && end < 0 {
			return max(int64(i), start), visible
		}
		if !r.marker && int64(i) >= start && (r.producer < 0 || log[i+end].commit) {
			visible = append(visible, int64(i))
		}
	}
	return int64(len(log)), visible
}

// consume returns the offsets that franz-go delivers, in fetches of random sizes.
func (m *txnModel) consume(from, stable int64) (offsets []int64) {
	for {
		q := kafka.Query{As: kafka.CommittedConsumer, Offset: from, MaxBytes: m.rng.IntN(1500), AtLeastOne: true, LeaderEpoch: -1}
		f, err := m.frontend().Read(nil, q)
		require.NoError(m.t, err)
		require.Equal(m.t, stable, f.Stable)
		if from >= stable {
			require.Empty(m.t, f.Batches)
			return offsets
		}
		p := kmsg.FetchResponseTopicPartition{RecordBatches: f.Batches}
		for _, a := range f.Aborted {
			p.AbortedTransactions = append(p.AbortedTransactions,
				kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.First})
		}
		opts := kgo.ProcessFetchPartitionOpts{Offset: from, IsolationLevel: kgo.ReadCommitted(), DisableCRCValidation: true}
		got, next := kgo.ProcessFetchPartition(opts, &p, nil, nil)
		require.NoError(m.t, got.Err)
		require.Greater(m.t, next, from, "the consumer is stuck below the last stable offset %d", stable)
		for _, r := range got.Records {
			offsets = append(offsets, r.Offset)
		}
		from = next
	}
}

// check returns the number of committed records that compaction has removed.
func (m *txnModel) check() (compacted int) {
	stable, want := m.expected()
	from := m.part.LogStart()
	if m.rng.IntN(2) == 0 {
		from = int64(m.between(int(from), int(m.highWatermark())))
	}
	got := m.consume(from, stable)
	var due []int64
	for i, offset := range want {
		replaced := slices.ContainsFunc(want[i+1:], func(o int64) bool { return m.records[o].key == m.records[offset].key })
		switch {
		case offset < from:
		case m.compaction != nil && replaced && !slices.Contains(got, offset):
			compacted++
		default:
			due = append(due, offset)
		}
	}
	require.Equal(m.t, due, got, "step %d", m.now)
	listed, err := m.frontend().Offsets(m.t.Context(), kafka.CommittedConsumer, kafka.Latest, -1)
	require.NoError(m.t, err)
	require.Equal(m.t, stable, listed.Offset)
	return compacted
}

func eagerCompaction() *partitions.Compaction {
	return &partitions.Compaction{MaxLag: math.MaxInt64, Segment: math.MaxInt64, Tombstones: 5}
}

func TestReadCommittedAgreesWithModel(t *testing.T) {
	compacted := 0
	for seed := range uint64(trials.Size(80, 800)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newTxnModel(t, seed)
			if seed%4 > 0 {
				m.compaction = eagerCompaction()
				m.compaction.MinLag = int64(seed % 2 * 10)
			}
			for range 200 {
				m.step()
				compacted += m.check()
			}
		})
	}
	require.Positive(t, compacted)
}

// Batches that were read before their transaction left the index must not be served without it.
func TestAbortedTransactionRemovedDuringRead(t *testing.T) {
	setup := func(remove func(m *txnModel)) *txnModel {
		m := newTxnModel(t, 1)
		m.compaction = eagerCompaction()
		m.write(1, "a")
		m.mark(1, false)
		m.write(-1, "b")
		m.committed = len(m.log)
		m.reading = func() {
			m.reading = nil
			remove(m)
		}
		return m
	}
	require.Equal(t, []int64{2}, setup((*txnModel).compact).consume(0, 3))
	m := setup(func(m *txnModel) { m.deleteRecords(2) })
	_, err := m.frontend().Read(nil, kafka.Query{As: kafka.CommittedConsumer, MaxBytes: 1000, LeaderEpoch: -1})
	require.ErrorIs(t, err, kerr.OffsetOutOfRange)
}

func TestFollowerServesReadCommitted(t *testing.T) {
	m := newTxnModel(t, 1)
	m.view.Leading = false
	m.write(-1, "a")
	m.write(1, "b")
	m.committed = len(m.log)
	m.mark(1, true)
	require.Equal(t, []int64{0}, m.consume(0, 1))
	require.Empty(t, m.consume(2, 1))
	_, err := m.frontend().Read(nil, kafka.Query{As: kafka.CommittedConsumer, Offset: 9, LeaderEpoch: -1})
	require.ErrorIs(t, err, kerr.OffsetNotAvailable)
	_, err = m.frontend().Offsets(t.Context(), kafka.CommittedConsumer, kafka.Latest, -1)
	require.ErrorIs(t, err, kerr.NotLeaderForPartition)
	m.committed++
	require.Equal(t, []int64{0, 1}, m.consume(0, 3))
}

func TestMarkerOutlivesItsRecords(t *testing.T) {
	m := newTxnModel(t, 1)
	m.compaction = eagerCompaction()
	after := func(ms int64, key string) (offsets []int64) {
		m.write(-1, key)
		m.now, m.committed = m.now+ms, len(m.log)
		m.compact()
		b, _ := m.part.AppendKept(nil, 0, 4, math.MaxInt)
		for ; len(b) > 0; b = b[partitions.BatchSize(b):] {
			offsets = append(offsets, int64(binary.BigEndian.Uint64(b)))
		}
		return offsets
	}
	m.write(1, "a")
	m.mark(1, true)
	m.write(1, "a")
	m.mark(1, false)
	require.Equal(t, []int64{0, 1, 3}, after(1, "b"))
	require.Equal(t, []int64{0, 1}, after(100, "\x00\x00\x00\x01"))
	require.Equal(t, []int64{1}, after(100, "a"))
	require.Equal(t, []int64{1}, after(4, "b"))
	require.Empty(t, after(1, "b"))
}
