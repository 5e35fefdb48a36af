package histories_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
)

func TestTransactionalFieldsRoundTrip(t *testing.T) {
	op := histories.New(histories.OK, 3, histories.Poll)
	op.Txn, op.ReadCommitted, op.LSO, op.Next = 7, true, 12, 11
	for _, producer := range []*histories.Transactor{
		nil,
		{ID: "a"},
		{ID: `a"b`, ProducerID: -1, Epoch: -1},
		{ID: "a", Name: "p2", ProducerID: 1000, Epoch: 4, Protocol: histories.TxnProtocolV2, Timeout: 5000},
	} {
		op.Transactor = producer
		for _, end := range []string{"\n", " \r\n"} { // the fast decoder, and the general one
			got, err := histories.DecodeOp(append(histories.AppendOp(nil, &op), end...))
			require.NoError(t, err)
			require.Equal(t, op, got)
		}
	}
	_, err := histories.DecodeOp([]byte(`{"i":0,"t":0,"type":"ok","p":3,"f":"send","transactor":{"name":"x"}}` + "\n"))
	require.ErrorContains(t, err, `missing key "id"`)
}

func TestInvalidTransactionalOps(t *testing.T) {
	for want, ops := range map[string][2]histories.Op{
		"negative transaction number": {{F: histories.Send, Txn: -1}},
		"needs a transaction number":  {{F: histories.CommitTxn}},
		"needs a transactor":          {{F: histories.InitTxn}},
		"cannot be read_committed":    {{F: histories.Scan, ReadCommitted: true}},
		"invoked it in transaction 1": {{F: histories.Send, Txn: 1}, {Txn: 2}},
		"another isolation level":     {{F: histories.Poll, ReadCommitted: true}},
	} {
		ops[0].Type = histories.Invoke
		ops[1].Type, ops[1].Index, ops[1].F = histories.OK, 1, ops[0].F
		require.ErrorContains(t, histories.Validate(histories.History(ops[:])), want)
	}
}
