package kafkaclient

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/harness"
)

func TestEndOfAnEpoch(t *testing.T) {
	k := fork{epoch: 2, least: 10, most: 12}
	require.NoError(t, k.contradiction(10, 10, nil))
	require.NoError(t, k.contradiction(12, 0, context.DeadlineExceeded))
	require.NoError(t, k.contradiction(12, -1, Refusal(kerr.NotLeaderForPartition.Code, nil)))
	for want, err := range map[string]error{
		"is told -1":                      k.contradiction(-1, 11, nil),
		"is told 13":                      k.contradiction(13, 13, nil),
		"OffsetForLeaderEpoch returns 12": k.contradiction(11, 12, nil),
		"FENCED_LEADER_EPOCH":             k.contradiction(11, -1, Refusal(kerr.FencedLeaderEpoch.Code, nil)),
		"UNKNOWN_LEADER_EPOCH":            k.contradiction(11, -1, Refusal(kerr.UnknownLeaderEpoch.Code, nil)),
	} {
		require.ErrorIs(t, err, harness.ErrContradiction, want)
		require.ErrorContains(t, err, want)
	}
}
