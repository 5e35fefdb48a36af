package kafka

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
)

func TestOnlyRetentionLimitsAllowRemovals(t *testing.T) {
	for want, options := range map[contract.Retention]map[string]string{
		{}:                                    {keyRetentionCheck: "500"},
		{Removes: true, Bytes: 4096, Age: -1}: {keyRetentionCheck: "500", optRetentionBytes: "4096"},
		{Removes: true}:                       {"log.retention.ms": "500", optRetentionBytes: "4096"},
	} {
		p, err := Target().Promise(target.Config{Nodes: 3, Options: options})
		require.NoError(t, err)
		require.Equal(t, want, p.Retention, options)
	}
}
