package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each client gets the answer at which it gives up a transaction at once.
func TestTransactionsHaveNoCoordinator(t *testing.T) {
	r := loopback(t, 1, defaultConfig()).raw(0)
	find := func(version int16) *kmsg.FindCoordinatorResponse {
		req := &kmsg.FindCoordinatorRequest{Version: version, CoordinatorType: 1, CoordinatorKey: "tx", CoordinatorKeys: []string{"tx"}}
		return call[*kmsg.FindCoordinatorResponse](r, req)
	}
	librdkafka, sarama, java := find(2), find(3), find(6).Coordinators[0]
	require.Equal(t, kerr.TransactionalIDAuthorizationFailed.Code, librdkafka.ErrorCode)
	require.Contains(t, *librdkafka.ErrorMessage, "transactions are not supported")
	require.Zero(t, sarama.ErrorCode, "InitProducerId refuses it")
	require.Positive(t, sarama.Port)
	require.Equal(t, kerr.UnsupportedVersion.Code, java.ErrorCode)
	require.Contains(t, *java.ErrorMessage, "transactions are not supported")
}
