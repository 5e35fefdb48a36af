package rocketmq

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/rocketmq/remoting"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// invoke does an op of partition 0 at a master with one canned answer. nil: it hangs up.
func invoke(t *testing.T, mode string, op histories.Op, code int, answer *command) (histories.Op, error) {
	t.Helper()
	f := newFakeNet(0)
	f.servers["n1"].answers[code] = answer
	s, err := f.system(mode)
	require.NoError(t, err)
	require.NoError(t, s.Operator.(harness.TopicMaker).CreateTopic(t.Context(), harness.Topic{Name: "log", Partitions: 1}))
	c, err := s.Open(t.Context(), 0, f.dial)
	require.NoError(t, err)
	defer c.Close()
	return c.Invoke(t.Context(), op)
}

func typeOf(err error) histories.Type {
	switch {
	case err == nil:
		return histories.OK
	case errors.Is(err, harness.ErrWeak):
		return histories.Weak
	case errors.Is(err, harness.ErrNotApplied):
		return histories.Fail
	}
	return histories.Info
}

func TestRepliesToSends(t *testing.T) {
	at7 := fields{"queueOffset": "7"}
	for name, c := range map[string]struct {
		mode   string
		answer *command
		want   histories.Type
	}{
		"stored":                  {modeMasterSlave, &command{Fields: at7}, histories.OK},
		"stored nowhere":          {modeMasterSlave, &command{}, histories.Info},
		"flush too late":          {modeMasterSlave, &command{Code: 10, Fields: at7}, histories.Weak},
		"no slave":                {modeMasterSlave, &command{Code: 11, Fields: at7}, histories.Weak},
		"slave too late":          {modeMasterSlave, &command{Code: 12, Fields: at7}, histories.Weak},
		"illegal":                 {modeMasterSlave, &command{Code: 13}, histories.Fail},
		"a slave":                 {modeMasterSlave, &command{Code: 14}, histories.Fail},
		"no topic":                {modeMasterSlave, &command{Code: 17}, histories.Fail},
		"taken out of the queue":  {modeDLedger, &command{Code: 2, Remark: "[TIMEOUT_CLEAN_QUEUE]broker busy"}, histories.Fail},
		"an append that failed":   {modeDLedger, &command{Code: 2, Remark: "[PC_SYNCHRONIZED]broker busy"}, histories.Info},
		"fenced":                  {modeMasterSlave, &command{Code: 1, Remark: "broker unable to service, until 2027"}, histories.Fail},
		"too few in sync":         {modeController, &command{Code: 1, Remark: "in-sync replicas not enough"}, histories.Fail},
		"no majority in time":     {modeDLedger, &command{Code: 1, Remark: "in-sync replicas not enough"}, histories.Info},
		"an unknown error":        {modeMasterSlave, &command{Code: 1, Remark: "UNKNOWN_ERROR"}, histories.Info},
		"a code of later times":   {modeMasterSlave, &command{Code: 999}, histories.Info},
		"the connection is reset": {modeMasterSlave, nil, histories.Info},
	} {
		t.Run(name, func(t *testing.T) {
			op := histories.New(histories.Invoke, 0, histories.Send)
			op.Msgs = []histories.Message{{Value: 1}, {Value: 2}}
			op, err := invoke(t, c.mode, op, remoting.CodeSendBatch, c.answer)
			require.Equal(t, c.want, typeOf(err), "%v", err)
			if c.want == histories.OK || c.want == histories.Weak {
				require.Equal(t, histtest.Msgs(7, 1, 2), op.Msgs)
			}
		})
	}
}

func TestPolls(t *testing.T) {
	ends := fields{"minOffset": "0", "maxOffset": "5", "nextBeginOffset": "3"}
	op := histories.New(histories.Invoke, 0, histories.Poll)
	op.From = 3
	got, err := invoke(t, modeMasterSlave, op, remoting.CodePull, &command{Fields: ends, Body: slices.Concat(stored("10  "), stored("11"), stored("12"))})
	require.NoError(t, err)
	require.Equal(t, histtest.Msgs(3, 10, 11, 12), got.Msgs)
	require.EqualValues(t, 6, got.HW, "a message arrived during the pull")

	_, err = invoke(t, modeMasterSlave, op, remoting.CodePull, &command{Code: codePullNotFound, Fields: ends})
	require.ErrorContains(t, err, "no message at offset 3", "that is not the end of the queue")

	op.From = 9
	got, err = invoke(t, modeMasterSlave, op, remoting.CodePull, &command{Code: codePullMoved, Fields: ends})
	require.NoError(t, err)
	require.Empty(t, got.Msgs)
	require.EqualValues(t, 5, got.HW)

	op.F, op.From = histories.Scan, 0
	_, err = invoke(t, modeMasterSlave, op, remoting.CodePull, &command{Code: codePullMoved, Fields: fields{"minOffset": "2", "maxOffset": "5", "nextBeginOffset": "2"}})
	require.ErrorContains(t, err, "begins at byte 4096")
}

// A DLedger replica may return the middle of other messages in place of one.
func TestDamagedMessagesAreForeign(t *testing.T) {
	flipped := bytes.Replace(stored("11"), []byte("11"), []byte("13"), 1)
	for _, bad := range [][]byte{flipped, stored("11")[20:], stored("text")} {
		require.Equal(t, histtest.Msgs(4, 10, foreign), decode(slices.Concat(stored("10"), bad), 4, 6))
	}
}

// A broker passes over an empty entry of a queue.
func TestGapsKeepTheOffsets(t *testing.T) {
	m := stored("10")
	m[atOffset+7] = 1
	require.Equal(t, histtest.Msgs(1, 10), decode(m, 0, 2))
	require.Equal(t, histtest.Msgs(0, 10), decode(m, 0, 1), "it is not of the offsets that were returned")
}

// No bytes make a decoder panic, and it finds no more messages than fit into them.
func FuzzDecode(f *testing.F) {
	f.Add(slices.Concat(stored("1"), stored("2")))
	f.Add([]byte("\x00\x00\x00\x06\x00\x00\x00\x02{}"))
	f.Fuzz(func(t *testing.T, p []byte) {
		require.LessOrEqual(t, len(decode(p, 0, 9)), len(p)/atBodySize+1)
		_, _ = remoting.Read(bytes.NewReader(p), new([]byte))
	})
}

func TestClientsFindTheNewestMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNet(90, 50, 50)
		f.servers["n1"].config = fields{optRole: syncMaster, "brokerId": "0", keyControllerMode: "true", "epoch": "2"}
		f.servers["n2"].config = fields{optRole: syncMaster, "brokerId": "0", keyControllerMode: "true", "epoch": "3"}
		f.servers["n3"].frozen = true
		s, err := f.system(modeController)
		require.NoError(t, err)
		n, err := s.Operator.(controlled).master(t.Context(), 0)
		require.NoError(t, err)
		require.EqualValues(t, "n2", n)
	})
}

// A final read waits for more: a cluster that others run says the same while it removes old files.
func TestAScanEndsWhereItsQueuePointsAtNothing(t *testing.T) {
	answer := &command{Code: codePullRetry, Remark: "MESSAGE_WAS_REMOVING", Fields: fields{"minOffset": "0", "maxOffset": "58", "nextBeginOffset": "58"}}
	for f, ends := range map[string]bool{histories.Scan: true, histories.Final: false} {
		op := histories.New(histories.Invoke, 0, f)
		op.Node, op.From = "n1", 50
		got, err := invoke(t, modeDLedger, op, remoting.CodePull, answer)
		require.Equal(t, ends, err == nil && got.HW == 50, "%s: %v", f, err)
	}
}

// RocketMQ 5.2.0 answers a send without this optional field with a NullPointerException.
func TestASendNamesItsUnitMode(t *testing.T) {
	f := newFakeNet(0)
	f.servers["n1"].answers[remoting.CodeSendBatch] = &command{Fields: fields{"queueOffset": "0"}}
	s, err := f.system(modeMasterSlave)
	require.NoError(t, err)
	require.NoError(t, s.Ready(t.Context()))
	f.with("n1", func(n1 *fakeServer) {
		i := slices.IndexFunc(n1.got, func(q command) bool { return q.Code == remoting.CodeSendBatch })
		require.GreaterOrEqual(t, i, 0)
		require.Equal(t, "false", n1.got[i].Fields["k"])
	})
}
