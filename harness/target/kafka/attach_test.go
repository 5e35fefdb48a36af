package kafka

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cluster"
	"github.com/assay-project/assay/harness/target"
)

func TestSurveyNoticesARestartBetweenTwoPolls(t *testing.T) {
	c := cluster.Start(t, cluster.Nodes(1))
	a, err := attach(t.Context(), target.Config{}, target.Remote{Bootstrap: c.Brokers(), Topic: "assay-x", Dial: c.Dial})
	require.NoError(t, err)
	t.Cleanup(a.Close)
	found, err := a.Inspect(t.Context())
	require.NoError(t, err)
	require.NoError(t, a.Prepare(t.Context()))
	require.Equal(t, found.Nodes, a.Survey(t.Context()).Up)

	c.PowerLoss("n1")
	c.Heal()
	require.Empty(t, a.Survey(t.Context()).Up)
	require.Equal(t, found.Nodes, a.Survey(t.Context()).Up)
}
