package kafkaclient

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

const noResponse = -100 // in place of an error code

// scriptedCoordinator responds to EndTxn with a list of error codes, and then repeats the last one.
type scriptedCoordinator struct {
	t *testing.T

	mu             sync.Mutex // guards the rest
	codes          []int16
	endTxnRequests []*kmsg.EndTxnRequest
}

func (s *scriptedCoordinator) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go s.serve(server)
	return client, nil
}

func (s *scriptedCoordinator) serve(conn net.Conn) {
	var size uint32
	for binary.Read(conn, binary.BigEndian, &size) == nil {
		frame := make([]byte, size)
		_, err := io.ReadFull(conn, frame)
		req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
		req.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		assert.NoError(s.t, errors.Join(err, req.ReadFrom(frame[11+len(clientID):])))
		resp := s.respond(req)
		if resp == nil { // like Kafka, it handles nothing else on this connection
			_, _ = io.Copy(io.Discard, conn)
			return
		}
		body := resp.AppendTo(append(frame[4:8:8], 0))
		_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
	}
}

func (s *scriptedCoordinator) respond(req kmsg.Request) kmsg.Response {
	if _, ok := req.(*kmsg.InitProducerIDRequest); ok {
		return &kmsg.InitProducerIDResponse{Version: req.GetVersion(), ErrorCode: s.codes[0]}
	}
	end, ok := req.(*kmsg.EndTxnRequest)
	if !ok {
		return &kmsg.FindCoordinatorResponse{Version: findCoordinatorVersion, NodeID: 1, Host: "n1", Port: 9092}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	code := s.codes[min(len(s.endTxnRequests), len(s.codes)-1)]
	s.endTxnRequests = append(s.endTxnRequests, end)
	if code == noResponse {
		return nil
	}
	return &kmsg.EndTxnResponse{Version: end.Version, ErrorCode: code, ProducerID: end.ProducerID, ProducerEpoch: end.ProducerEpoch + 1}
}

// commitWithResponses commits with epoch 3, and returns the completion and the requests that
// arrived.
func commitWithResponses(t *testing.T, protocol int64, codes ...int16) (op histories.Op, sent []*kmsg.EndTxnRequest) {
	s := &scriptedCoordinator{t: t, codes: codes}
	synctest.Test(t, func(t *testing.T) {
		c, err := New(Config{Dial: s.dial, Seeds: []string{"n1:9092"}, Topics: &Topics{Group: "run"}, Dialect: Reference()})
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		op = histories.New(histories.OK, 0, histories.CommitTxn)
		op.Txn, op.Transactor = 1, &histories.Transactor{ID: "a", ProducerID: 7, Epoch: 3, Protocol: protocol}
		op, err = c.Invoke(ctx, op)
		op.Code = harness.CodeOf(err)
		if errors.Is(err, harness.ErrNotApplied) {
			op.Type = histories.Fail
		} else if err != nil {
			op.Type = histories.Info
		}
		require.NoError(t, c.Close())
	})
	return op, s.endTxnRequests
}

func TestCommitOutcomes(t *testing.T) {
	fenced, busy, moved := kerr.ProducerFenced.Code, kerr.ConcurrentTransactions.Code, kerr.NotCoordinator.Code
	for name, tc := range map[string]struct {
		responses []int16
		want      histories.Type
		code      histories.Code
	}{
		"acknowledged after retries":   {[]int16{busy, moved, noResponse, 0}, histories.OK, ""},
		"fenced":                       {[]int16{fenced}, histories.Fail, "PRODUCER_FENCED"},
		"fenced after a rejection":     {[]int16{busy, fenced}, histories.Fail, "PRODUCER_FENCED"},
		"fenced after a lost response": {[]int16{noResponse, fenced}, histories.Info, "PRODUCER_FENCED"},
		"rejected after a failover":    {[]int16{moved, kerr.InvalidTxnState.Code}, histories.Info, "INVALID_TXN_STATE"},
		"fenced after a reload":        {[]int16{kerr.CoordinatorLoadInProgress.Code, fenced}, histories.Info, "PRODUCER_FENCED"},
		"always busy":                  {[]int16{busy}, histories.Fail, "CONCURRENT_TRANSACTIONS"},
		"never a response":             {[]int16{noResponse}, histories.Info, histories.CodeOther},
		"unclassified error":           {[]int16{kerr.UnknownServerError.Code}, histories.Info, "UNKNOWN_SERVER_ERROR"},
	} {
		op, _ := commitWithResponses(t, histories.TxnProtocolV2, tc.responses...)
		require.Equal(t, tc.want, op.Type, name)
		require.Equal(t, tc.code, op.Code, name)
	}
}

func TestBusyInitIsIndeterminate(t *testing.T) {
	for code, rejected := range map[*kerr.Error]bool{kerr.ConcurrentTransactions: false, kerr.ProducerFenced: true} {
		synctest.Test(t, func(t *testing.T) {
			s := &scriptedCoordinator{t: t, codes: []int16{code.Code}}
			c, err := New(Config{Dial: s.dial, Seeds: []string{"n1:9092"}, Topics: &Topics{}, Dialect: Reference()})
			require.NoError(t, err)
			defer c.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			op := histories.New(histories.Invoke, 0, histories.InitTxn)
			op.Transactor = &histories.Transactor{ID: "a", Protocol: histories.TxnProtocolV2}
			_, err = c.Invoke(ctx, op)
			require.EqualValues(t, code.Message, harness.CodeOf(err))
			require.Equal(t, rejected, errors.Is(err, harness.ErrNotApplied))
		})
	}
}

func TestRetriedCommitKeepsItsEpoch(t *testing.T) {
	for _, tc := range []struct{ protocol, version, nextEpoch int64 }{{histories.TxnProtocolV1, 4, 3}, {histories.TxnProtocolV2, 5, 4}} {
		op, sent := commitWithResponses(t, tc.protocol, noResponse, 0)
		want := &kmsg.EndTxnRequest{Version: int16(tc.version), TransactionalID: "run-a", ProducerID: 7, ProducerEpoch: 3, Commit: true}
		require.Equal(t, []*kmsg.EndTxnRequest{want, want}, sent)
		require.Equal(t, tc.nextEpoch, op.Transactor.Epoch)
	}
}

// txnBatch returns a batch with one record, whose value is its offset. With a key, it is a marker.
func txnBatch(offset, producer int64, key string) []byte {
	b := Variety{}.encodeBatch([]int64{offset}, 8, batchSequence{producerID: producer}, 1)
	binary.BigEndian.PutUint64(b, uint64(offset))
	b[batchAttrsPos+1] = attrTransactional
	if key != "" {
		b[batchAttrsPos+1] |= attrControl
		b = (&kmsg.Record{Length: 16, Key: []byte(key), Value: make([]byte, 6)}).AppendTo(b[:batchHeaderSize])
	}
	return sealBatch(b)
}

func visibleValues(t *testing.T, batches []byte, aborted ...abortedTxn) (values []int64) {
	msgs, err := decodeMessages(withoutAborted(batches, aborted), 0)
	require.NoError(t, err)
	for _, m := range msgs {
		values = append(values, m.Value)
	}
	return values
}

func TestReadCommittedHidesOnlyAbortedRanges(t *testing.T) {
	log := [][]byte{
		txnBatch(0, 1, ""), txnBatch(1, 1, commitMarker),
		txnBatch(2, 1, ""), txnBatch(3, 2, ""), txnBatch(4, 1, ""), txnBatch(5, 1, abortMarker),
		txnBatch(6, 1, ""), txnBatch(7, 1, commitMarker), txnBatch(8, 2, commitMarker),
		txnBatch(9, 1, ""), txnBatch(10, 1, abortMarker),
	}
	aborted := []abortedTxn{{ProducerID: 1, FirstOffset: 9}, {ProducerID: 1, FirstOffset: 2}}
	all := slices.Concat(log...)
	require.Equal(t, []int64{0, 2, 3, 4, 6, 9}, visibleValues(t, all), "only the broker's list hides records")
	require.Equal(t, []int64{0, 3, 6}, visibleValues(t, all, aborted...))
	require.Equal(t, []int64{6}, visibleValues(t, slices.Concat(log[4:]...), aborted...), "from inside a transaction")
	require.EqualValues(t, 11, offsetAfter(all, 0))
	require.EqualValues(t, 10, offsetAfter(all[:len(all)-1], 0), "a partial batch is fetched again")
	require.True(t, hasIntactRecords(log[1], 1))
}

func TestCorruptTransactionalBatchesAreReported(t *testing.T) {
	for _, key := range []string{"", abortMarker} {
		b := txnBatch(0, 1, key)
		b[len(b)-2]++
		require.Negative(t, visibleValues(t, b, abortedTxn{ProducerID: 1})[0])
	}
	require.Negative(t, visibleValues(t, txnBatch(0, 1, "junk"))[0])
}

func TestConsumerSkipsCompactedOffsets(t *testing.T) {
	empty := sealBatch((&kmsg.RecordBatch{Magic: 2, FirstOffset: 5, LastOffsetDelta: 3}).AppendTo(nil))
	require.Empty(t, visibleValues(t, empty))
	require.EqualValues(t, 9, offsetAfter(empty, 6))
	require.True(t, hasIntactRecords(empty, 6))

	sparse := func(deltas ...int32) []byte {
		b := kmsg.RecordBatch{Magic: 2, FirstOffset: 5, LastOffsetDelta: 3, NumRecords: int32(len(deltas))}
		for _, delta := range deltas {
			b.Records = messageID{value: int64(delta), size: 1}.appendRecord(b.Records, delta)
		}
		return sealBatch(b.AppendTo(nil))
	}
	msgs, err := decodeMessages(sparse(1, 3), 0)
	require.NoError(t, err)
	require.Equal(t, []histories.Message{{Offset: 6, Value: 1}, {Offset: 8, Value: 3}}, msgs)
	require.False(t, hasIntactRecords(sparse(1, 1), 0), "a repeated offset")
	require.False(t, hasIntactRecords(sparse(1, 4), 0), "an offset after the batch")
}
