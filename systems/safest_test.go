package systems_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/systems"
)

func TestSafestSettings(t *testing.T) {
	type options = map[string]string
	c := systems.Catalog()
	safest := func(target string, given options) options {
		s, err := c.ResolveOffline(experiment.Spec{Target: target, Options: given})
		require.NoError(t, err, target)
		s, _, err = s.Safest()
		require.NoError(t, err, target)
		return s.Options
	}
	require.Equal(t, options{"sync_interval": "always"}, safest("nats", nil))
	require.Equal(t, options{"sync_interval": "1s"}, safest("nats", options{"sync_interval": "1s"}))
	require.Equal(t, options{"version": "2.9.16"}, safest("nats@2.9.16", nil), "that version lacks the option")
	require.Subset(t, safest("kafka@3.9.1", nil), options{
		"version": "3.9.1", "acks": "all", "min.insync.replicas": "2", "flush.messages": "1", "unclean.leader.election.enable": "false",
	})
	require.Subset(t, safest("reference", nil), options{"replication": "sync", "flush": "sync"})
	require.Subset(t, safest("rocketmq", nil), options{"brokerRole": "SYNC_MASTER", "flushDiskType": "SYNC_FLUSH"})
	for _, target := range c.Targets {
		target.Changes = nil
	}
	require.Equal(t, options{"sync_interval": "always"}, safest("nats", nil), "from the guarantee alone")
}

func TestSafestKeyedProducersDoNotReroute(t *testing.T) {
	c := systems.Catalog()
	for want, given := range map[string]map[string]string{"strict": nil, "normal": {"order": "normal"}} {
		s, err := c.ResolveOffline(experiment.Spec{Target: "kafka", Workload: "keyed", Options: given})
		require.NoError(t, err)
		s, _, err = s.Safest()
		require.NoError(t, err)
		require.Equal(t, want, s.Options["order"])
	}
}
