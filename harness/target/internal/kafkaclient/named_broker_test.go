package kafkaclient

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

func TestSendGoesToTheNamedBroker(t *testing.T) {
	runWithCluster(t, 3, func(t *testing.T, env *testEnv) {
		send := func(node string, value int64) (histories.Op, error) {
			op := histories.New(histories.Invoke, 0, histories.Send)
			op.Node, op.Value = node, value
			return env.newClient(idempotentOptions()).Invoke(t.Context(), op)
		}
		op, err := send("n2", 1)
		require.ErrorIs(t, err, kerr.NotLeaderForPartition)
		require.Equal(t, "n2", op.Node)
		_, err = send("n9", 2)
		require.ErrorIs(t, err, harness.ErrNotApplied)
		require.Zero(t, env.cluster.End("t", 0))

		op, err = send("n1", 3)
		require.NoError(t, err)
		require.Equal(t, "n1", op.Node)
		require.Zero(t, op.Offset)
	})
}
