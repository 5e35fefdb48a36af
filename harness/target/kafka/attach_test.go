package kafka

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cluster"
	"github.com/assay-project/assay/harness/target"
)

func TestLaggingCoversOtherTopics(t *testing.T) {
	c := cluster.Start(t, cluster.Topic("orders", 1))
	a, err := attach(t.Context(), target.Config{}, target.Remote{Bootstrap: c.Brokers(), Topic: "assay-x", Dial: c.Dial})
	require.NoError(t, err)
	t.Cleanup(a.Close)
	_, err = a.Inspect(t.Context())
	require.NoError(t, err)
	lagging, err := a.Lagging(t.Context())
	require.NoError(t, err)
	require.Empty(t, lagging)

	c.Kill("follower:orders/0")
	require.Eventually(t, func() bool {
		lagging, err := a.Lagging(t.Context())
		return err == nil && len(lagging) == 1
	}, time.Minute, 100*time.Millisecond)
}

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
