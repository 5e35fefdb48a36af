package testcluster

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/kafkaproxy"
)

// librdkafka takes null records for a broken answer, and never sees the error.
func TestARefusedFetchHasEmptyRecords(t *testing.T) {
	req := &kmsg.FetchRequest{Version: 13, Topics: []kmsg.FetchRequestTopic{{Partitions: make([]kmsg.FetchRequestTopicPartition, 1)}}}
	resp := kafkaproxy.DecodeResponse(req, kafkaproxy.EncodeResponse(1, refusal(req, kerr.NotLeaderForPartition.Code)))
	got := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
	require.Equal(t, kerr.NotLeaderForPartition.Code, got.ErrorCode)
	require.NotNil(t, got.RecordBatches)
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
