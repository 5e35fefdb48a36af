package kafkaclient

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/histories"
)

func decodeMessages(batches []byte, from int64) ([]histories.Message, error) {
	var read histories.Op
	err := decodeBatches(&read, batches, from)
	return read.Msgs, err
}

// forEachDamage calls check once for each way to cut or extend the key, the value or a header of r.
func forEachDamage(r *kmsg.Record, check func()) {
	fields := []*[]byte{&r.Key, &r.Value}
	for i := range r.Headers {
		fields = append(fields, &r.Headers[i].Value)
		name := r.Headers[i].Key
		r.Headers[i].Key = name[1:]
		check()
		r.Headers[i].Key = name
	}
	for _, field := range fields {
		sent := *field
		damages := [][]byte{slices.Concat(sent, []byte{0})}
		for n := range sent {
			damages = append(damages, sent[:n], sent[n+1:], slices.Concat(sent[:n+1], sent[n:]))
		}
		for _, damaged := range damages {
			*field = damaged
			check()
		}
		*field = sent
	}
}

// batchOf returns a batch whose checksum is right, as if the broker had rewritten the record.
func batchOf(r kmsg.Record, attributes int16) []byte {
	r.Length = 0
	r.Length = int32(len(r.AppendTo(nil)) - 1)
	b := kmsg.RecordBatch{Magic: 2, Attributes: attributes, NumRecords: 1, Records: r.AppendTo(nil)}
	return sealBatch(b.AppendTo(nil))
}

func requireDamageDetected(t *testing.T, r kmsg.Record, decode func(read *histories.Op, r kmsg.Record) error) {
	t.Helper()
	var intact histories.Op
	require.NoError(t, decode(&intact, r))
	require.Equal(t, histories.Op{Msgs: []histories.Message{{Value: 42}}}, intact)
	forEachDamage(&r, func() {
		var read histories.Op
		require.NoError(t, decode(&read, r))
		require.True(t, histories.IsCorrupt(read.Msgs[0].Value), "%+v", r)
		require.Contains(t, read.DescribeCorrupt(0), histories.Quote(r.Value))
	})
}

func TestDamagedRecordsAreDetected(t *testing.T) {
	for layout := range layoutCount {
		m := messageID{value: 42, layout: layout}
		if layout.hasValue() {
			m.size = 100
		}
		var r kmsg.Record
		require.NoError(t, r.ReadFrom(m.appendRecord(nil, 0)))
		for _, attributes := range []int16{0, attrTransactional} {
			requireDamageDetected(t, r, func(read *histories.Op, r kmsg.Record) error {
				return decodeBatches(read, batchOf(r, attributes), 0)
			})
		}
	}
}

func TestDamagedKeyWritesAreDetected(t *testing.T) {
	for _, tombstone := range []bool{false, true} {
		requireDamageDetected(t, keyWrite{1, 42, tombstone}.record(), func(read *histories.Op, r kmsg.Record) error {
			_, err := addKeyWrites(read, &kmsg.FetchResponseTopicPartition{RecordBatches: batchOf(r, 0)}, 0)
			return err
		})
	}
}
