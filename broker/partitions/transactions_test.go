package partitions

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/records"
)

func txnData(producer int64, epoch int16, seq int32) []byte {
	b := spec{records: 1, producer: producer, epoch: epoch, seq: seq, time: 5}.make()
	b[batchAttributesAt+1] = 0x10
	return b
}

func abortMarker(producer int64, epoch int16, coordinator int32) []byte {
	return records.Marker{ProducerID: producer, ProducerEpoch: epoch, CoordinatorEpoch: coordinator}.Batch(6)
}

func (c *cleaner) store(batches ...[]byte) {
	for _, b := range batches {
		StampBatch(b, c.p.LogEnd(), 1)
		require.NoError(c.t, c.put(KindBatch, AppendBatchPayload(nil, topicID(1), 0, c.p.LogEnd(), b)))
	}
}

func (c *cleaner) header(b []byte) BatchHeader {
	h, err := ParseBatch(b)
	require.NoError(c.t, err)
	return h
}

func (c *cleaner) image() []byte {
	var b bytes.Buffer
	_, err := c.m.Image().WriteTo(&b)
	require.NoError(c.t, err)
	return b.Bytes()
}

func (c *cleaner) reload() {
	c.m = c.restart(c.image(), c.pos)
	c.p = c.m.Partition(topicID(1), 0)
}

func TestTransactionalAppends(t *testing.T) {
	type log = [][]byte
	data := func(epoch int16, seq int32) []byte { return txnData(1, epoch, seq) }
	marker := func(epoch int16) []byte { return abortMarker(1, epoch, 4) }
	fenced, ended, gap := kerr.InvalidProducerEpoch, kerr.InvalidTxnState, kerr.OutOfOrderSequenceNumber
	for name, tc := range map[string]struct {
		before, between log // relative to Index.Guard
		batch           []byte
		v2, verify      bool
		want            error
	}{
		"first batch":              {batch: data(0, 0), verify: true},
		"second batch":             {before: log{data(0, 0)}, batch: data(0, 1)},
		"recreated topic":          {batch: data(0, 1), verify: true},
		"v2 starts at sequence 0":  {batch: data(0, 1), v2: true, verify: true, want: gap},
		"sequence continues":       {before: log{data(0, 0), marker(0)}, batch: data(0, 1), verify: true},
		"sequence restarts":        {before: log{data(0, 0), marker(1)}, batch: data(1, 0), v2: true, verify: true},
		"sequence must restart":    {before: log{data(0, 0), marker(1)}, batch: data(1, 1), v2: true, verify: true, want: gap},
		"fenced by a marker":       {before: log{marker(1)}, batch: data(0, 0), want: fenced},
		"marker during verify":     {between: log{marker(0)}, batch: data(0, 0), verify: true, want: ended},
		"marker before append":     {before: log{data(0, 0)}, between: log{marker(0)}, batch: data(0, 1), want: ended},
		"another's marker":         {between: log{abortMarker(2, 0, 0)}, batch: data(0, 0), verify: true},
		"v2 marker during verify":  {between: log{marker(1)}, batch: data(0, 0), v2: true, verify: true, want: fenced},
		"v2 previous marker":       {before: log{data(0, 0)}, between: log{marker(1)}, batch: data(1, 0), v2: true, verify: true},
		"plain batch while open":   {before: log{data(0, 0)}, batch: spec{records: 1, producer: 1, seq: 1}.make(), want: ended},
		"marker in the same epoch": {before: log{data(0, 0)}, batch: marker(0)},
		"marker of an older epoch": {before: log{data(1, 0)}, batch: marker(0), want: fenced},
		"KAFKA-19446: late marker": {before: log{marker(1), data(1, 0)}, batch: marker(1), v2: true, want: fenced},
		"KAFKA-19999: repeat":      {before: log{data(0, 0), marker(1)}, batch: marker(1), v2: true},
		"deposed coordinator":      {before: log{marker(0)}, batch: abortMarker(1, 0, 3), want: kerr.TransactionCoordinatorFenced},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCleaner(t)
			c.store(tc.before...)
			c.reload()
			h, g := c.header(tc.batch), Guard{V2: tc.v2}
			if !h.Control() {
				g = c.p.Guard(h, tc.v2)
			}
			require.Equal(t, tc.verify, g.Verify)
			c.store(tc.between...)
			_, duplicate, err := c.p.CheckProducer(h, g)
			require.ErrorIs(t, err, tc.want)
			require.False(t, duplicate)
		})
	}
}

func TestBatchCannotOvertakeAnAbandonedOne(t *testing.T) {
	c := newCleaner(t)
	try := func(producer int64, epoch int16, seq int32) error {
		h := c.header(txnData(producer, epoch, seq))
		_, _, err := c.p.CheckProducer(h, c.p.Guard(h, false))
		return err
	}
	for range 2 {
		require.NoError(t, try(1, 1, 4))
		require.NoError(t, try(1, 0, 9), "the coordinator rejects an older epoch")
		require.ErrorIs(t, try(1, 1, 5), kerr.OutOfOrderSequenceNumber)
	}
	c.store(txnData(1, 1, 4))
	require.NoError(t, try(1, 1, 5))
	require.Empty(t, c.p.producers.attempts)
	for id := range int64(maxProducers + 1) {
		require.NoError(t, try(2+id, 0, 0))
	}
	require.LessOrEqual(t, len(c.p.producers.attempts), maxProducers)
}

func TestGuardDoesNotSurviveTruncation(t *testing.T) {
	c := newCleaner(t)
	h := c.header(txnData(1, 0, 0))
	g := c.p.Guard(h, true)
	c.reload()
	_, _, err := c.p.CheckProducer(h, g)
	require.ErrorIs(t, err, kerr.NotLeaderForPartition)
}

func TestOpenTransactionsAreNotEvicted(t *testing.T) {
	c := newCleaner(t)
	late := c.header(txnData(2, 0, 0))
	g := c.p.Guard(late, true)
	c.store(txnData(1, 0, 0), abortMarker(2, 1, 0))
	for id := range int64(maxProducers) {
		c.store(spec{records: 1, producer: 10 + id, time: 7}.make())
	}
	_, _, err := c.p.CheckProducer(late, g)
	require.ErrorIs(t, err, kerr.InvalidTxnState, "the marker was evicted with its producer")
	_, _, err = c.p.CheckProducer(c.header(txnData(2, 1, 9)), Guard{})
	require.NoError(t, err, "an evicted producer continues at any sequence number")
	c.reload()
	all := c.p.Producers()
	require.Len(t, all, maxProducers)
	require.Equal(t, Producer{ID: 1, LastTimestamp: 5, CoordinatorEpoch: -1}, all[0])
	require.Equal(t, Producer{ID: 11, LastTimestamp: 7, CoordinatorEpoch: -1, TxnStart: -1}, all[1])
	require.Zero(t, c.p.Stable(c.p.LogEnd()))
	c.store(abortMarker(1, 0, 0))
	require.Equal(t, c.p.LogEnd(), c.p.Stable(c.p.LogEnd()))
}

func TestRetentionBoundsTheTransactionIndex(t *testing.T) {
	c := newCleaner(t)
	for seq := range int32(1000) {
		c.store(txnData(1, 0, seq), abortMarker(1, 0, 0))
		c.p.removeBefore(c.pos - 1)
	}
	require.Equal(t, abortIndex{{ProducerID: 1, First: 1998, Marker: 1999, stable: 2000}}, c.p.txns.aborted)
	require.Less(t, cap(c.p.txns.aborted)+cap(c.p.txns.oldest), 10)
}

func TestBeginClosesTransactions(t *testing.T) {
	c := newCleaner(t)
	c.store(txnData(1, 0, 0))
	c.p.Begin(10)
	c.reload()
	c.write("a")
	require.EqualValues(t, 11, c.p.Stable(11))
}

func TestImageWithTransactions(t *testing.T) {
	c := newCleaner(t)
	c.write("a")
	require.EqualValues(t, imageVersion, c.image()[0], "earlier releases can read it")
	c.store(txnData(1, 0, 0), txnData(2, 0, 0), abortMarker(1, 0, 0))
	good := c.image()
	require.EqualValues(t, txnVersion, good[0])
	for i := range good {
		_, err := Load(bytes.NewReader(good[:i]), 0, 1)
		require.ErrorIs(t, err, ErrImage)
		for _, flip := range []byte{1, 2, 0x7f, 0x80} {
			damaged := bytes.Clone(good)
			damaged[i] ^= flip
			m, err := Load(bytes.NewReader(damaged), 0, 1)
			if err != nil {
				continue
			}
			for p := range m.all() {
				require.NoError(t, p.apply(Frame{}, p.next, c.header(abortMarker(2, 0, 0)), 0))
				require.LessOrEqual(t, p.Stable(p.next), p.next)
			}
		}
	}
}
