package testcluster

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
)

// librdkafka takes null records for a broken answer, and never sees the error.
func TestARefusedFetchHasEmptyRecords(t *testing.T) {
	req := &kmsg.FetchRequest{Version: 13, Topics: []kmsg.FetchRequestTopic{{Partitions: make([]kmsg.FetchRequestTopicPartition, 1)}}}
	resp := decodeAnswer(req, encodeAnswer(1, refusal(req, kerr.NotLeaderForPartition.Code)))
	got := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
	require.Equal(t, kerr.NotLeaderForPartition.Code, got.ErrorCode)
	require.NotNil(t, got.RecordBatches)
}

// After a hang-up, answers may be left out, so the next one may be that of another call.
func TestNoAnswerCountsAfterAHangUp(t *testing.T) {
	ctx, hangUp := context.WithCancel(t.Context())
	hangUp()
	client, _ := net.Pipe()
	require.NoError(t, client.Close())
	req, settled := &kmsg.ProduceRequest{Version: 9, Acks: -1}, 0
	e := exchange{call: call{req: req}, settle: func(resp kmsg.Response, reached bool) {
		settled++
		require.Nil(t, resp)
		require.False(t, reached)
	}}
	require.False(t, (&front{cluster: &Cluster{}}).reply(ctx, client, e, encodeAnswer(0, req.ResponseKind())))
	require.Equal(t, 1, settled)
}

func TestStopDuringARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Default()
		cfg.Nodes = 1
		c, err := Start(t.Context(), cfg)
		require.NoError(t, err)
		stopped := make(chan error)
		_, err = c.strike(t.Context(), "restart", []string{"n1"}, ifDown, func(nodes []harness.NodeID) error {
			require.NoError(t, c.end(t.Context(), nodes, c.sim.Kill))
			go func() { stopped <- c.Stop() }()
			synctest.Wait()
			return c.boot(t.Context(), nodes)
		})
		require.NoError(t, err)
		require.NoError(t, <-stopped)
		require.Nil(t, c.fronts[0].listener)
	})
}
