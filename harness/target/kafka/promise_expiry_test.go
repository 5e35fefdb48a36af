package kafka

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
)

func TestTheExpiryIntervalReachesTheCheckers(t *testing.T) {
	c := target.Config{Nodes: 3, Options: map[string]string{optTxnExpiry: "60000"}}
	require.NoError(t, checkRunOptions(c))
	s, err := parse(c)
	require.NoError(t, err)
	_, terms := s.promise().After(contract.Facts{})
	require.Equal(t, time.Minute, terms.TxnExpiry)
}
