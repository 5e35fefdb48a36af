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

func TestUncleanElectionsSpareTheTransactionLog(t *testing.T) {
	p := promiseOf(t, optUnclean+"=true acks=1")
	killed, _ := factsOf("kill:n2")
	require.NotEmpty(t, p.Offsets.Log(killed))
	require.Empty(t, p.TxnLog(killed))
	wiped, _ := factsOf("wipe:n1,n2,n3")
	require.NotEmpty(t, p.TxnLog(wiped))
}
