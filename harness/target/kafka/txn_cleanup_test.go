package kafka

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTrimsAllowNoOtherRemoval(t *testing.T) {
	p, err := Target().Promise(threeBrokerConfig("trims=true cleanup.policy=compact,delete"))
	require.NoError(t, err)
	require.True(t, p.Compacts)
	require.False(t, p.Retention.Removes, "only a DeleteRecords request may move the log start offset")

	_, err = Target().Promise(threeBrokerConfig("trims=true cleanup.policy=compact"))
	require.ErrorContains(t, err, "needs cleanup.policy=delete or compact,delete")
}
