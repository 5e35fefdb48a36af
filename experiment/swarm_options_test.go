//go:build linux

package experiment_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/systems"
)

// swarmValues returns the values that each option has in ten swarm seeds.
func swarmValues(t *testing.T, target, workload string) map[string]map[string]bool {
	t.Helper()
	catalog, s := systems.Catalog(), realSystemSpec(target, "", "")
	s.Workload, s.Nemesis = workload, []string{nemesis.Swarm}
	values := map[string]map[string]bool{}
	for s.Seed = 10; s.Seed < 20; s.Seed++ {
		options, err := catalog.EffectiveOptions(s)
		require.NoError(t, err, "%s, %s, seed %d", target, workload, s.Seed)
		for name, value := range options {
			if values[name] == nil {
				values[name] = map[string]bool{}
			}
			values[name][value] = true
		}
	}
	return values
}

func TestSwarmChoosesOnlyOptionsSupportedByVersion(t *testing.T) {
	for _, workload := range []string{"group", "txn"} {
		require.Equal(t, map[string]bool{"eager": true, "cooperative": true}, swarmValues(t, "kafka@3.9.1", workload)["protocol"])
	}
	require.Contains(t, swarmValues(t, "kafka@4.1.0", "group")["protocol"], "consumer")
}

func TestSwarmVariesEveryWorkloadOptionOnRealSystems(t *testing.T) {
	for _, w := range systems.Catalog().Workloads {
		target := "kafka"
		if w.Name == "queue" || w.Name == "register" {
			target = "nats"
		}
		values := swarmValues(t, target, w.Name)
		for _, o := range w.Options {
			// commit=before and transaction.protocol=v1 are known to be unsafe. Only the few seeds
			// that may exceed the guarantee vary the remake option.
			if o.Name != "commit" && o.Name != "transaction.protocol" && o.Name != "remake" {
				require.Greater(t, len(values[o.Name]), 1, "%s: %s", w.Name, o.Name)
			}
		}
	}
	require.Len(t, swarmValues(t, "nats", "register")["put"], 3)
}

// The simulated hunts vouch for the reference broker only in the configurations that they choose.
func TestSwarmChoosesTheSameOptionsInEveryEnvironment(t *testing.T) {
	catalog := systems.Catalog()
	isEnvOption := func(name, _ string) bool { return strings.HasPrefix(name, "disk") }
	for _, mode := range []string{"master-slave", "dledger", "isr"} {
		for _, workload := range []string{"log", "keyed", "group", "txn"} {
			s := realSystemSpec("reference", mode, "")
			s.Workload, s.Nemesis = workload, []string{nemesis.Swarm}
			for s.Seed = 41; s.Seed <= 50; s.Seed++ {
				s.Env = experiment.EnvSim
				simulated, err := catalog.EffectiveOptions(s)
				require.NoError(t, err)
				s.Env = experiment.EnvLinux
				inRealTime, err := catalog.EffectiveOptions(s)
				require.NoError(t, err)
				maps.DeleteFunc(inRealTime, isEnvOption)
				require.Equal(t, simulated, inRealTime, "%s, %s, seed %d", mode, workload, s.Seed)
			}
		}
	}
}

// With the old protocol, a delayed EndTxn breaks atomicity on a correct server.
func TestOnlyTheUserSelectsTheOldTransactionProtocol(t *testing.T) {
	catalog := systems.Catalog()
	for _, target := range []string{"reference", "kafka", "kafka@3.9.1"} {
		s := realSystemSpec(target, "", "")
		s.Workload, s.Nemesis = "txn", []string{nemesis.Swarm}
		for s.Seed = 81100001; s.Seed <= 81100050; s.Seed++ {
			options, err := catalog.EffectiveOptions(s)
			require.NoError(t, err)
			require.Equal(t, "auto", options["transaction.protocol"], "%s, seed %d", target, s.Seed)
			require.NotContains(t, []string{"0", "1"}, options["transaction.version"], "%s, seed %d", target, s.Seed)
		}
		s.Options["transaction.protocol"] = "v1"
		options, err := catalog.EffectiveOptions(s)
		require.NoError(t, err)
		require.Equal(t, "v1", options["transaction.protocol"])
	}
}

func TestOnlySwarmShortensTimeouts(t *testing.T) {
	const heartbeat = "controllerHeartBeatTimeoutMills"
	for _, c := range []struct{ target, mode, given, nemesis, option, want string }{
		{"etcd", "raft", "", nemesis.Swarm, "election-timeout", "500"},
		{"etcd", "raft", "", "kill", "election-timeout", ""},
		{"etcd", "raft", "election-timeout=2000", nemesis.Swarm, "election-timeout", "2000"},
		{"etcd", "raft", "heartbeat-interval=200", nemesis.Swarm, "election-timeout", ""},
		{"rocketmq", "controller", "", nemesis.Swarm, heartbeat, "4000"},
		{"rocketmq", "controller", "minInSyncReplicas=3", nemesis.Swarm, heartbeat, "4000"},
		{"rocketmq", "controller", "brokerHeartbeatInterval=5000", nemesis.Swarm, heartbeat, ""},
		{"rocketmq@5.0.0", "controller", "", nemesis.Swarm, heartbeat, ""},
		{"rocketmq", "dledger", "", nemesis.Swarm, heartbeat, ""},
	} {
		s := realSystemSpec(c.target, c.mode, c.given)
		s.Nemesis = []string{c.nemesis}
		options, err := systems.Catalog().EffectiveOptions(s)
		require.NoError(t, err, c)
		require.Equal(t, c.want, options[c.option], c)
	}
}

func TestSwarmVariesServerPropertiesThatTheUserLeftOpen(t *testing.T) {
	values := swarmValues(t, "kafka", "log")
	require.Greater(t, len(values["log.roll.ms"]), 2)
	require.Contains(t, values, "retention.bytes")
	require.Contains(t, values, "controller.quorum.fetch.max.bytes")
	require.NotContains(t, swarmValues(t, "kafka@3.9.1", "log"), "controller.quorum.fetch.max.bytes")
	require.Contains(t, swarmValues(t, "kafka", "txn"), "transaction.state.log.load.buffer.size")

	s := realSystemSpec("kafka", "", "")
	s.Nemesis = []string{nemesis.Swarm}
	s.Options = map[string]string{"log.roll.ms": "77", "topics": "1", "log.retention.ms": "9000"}
	var partitions []string
	for s.Seed = 10; s.Seed < 20; s.Seed++ {
		options, err := systems.Catalog().EffectiveOptions(s)
		require.NoError(t, err)
		require.Subset(t, options, s.Options)
		require.NotContains(t, options, "retention.bytes")
		partitions = append(partitions, options["partitions"])
	}
	require.Subset(t, partitions, []string{"1", "8"}, "the workload's values and the target's")
}

func TestRecommendedOptionsGetOnlyFaultsThatTheyCover(t *testing.T) {
	catalog := systems.Catalog()
	s := safest(t, realSystemSpec("kafka", "", ""))
	s.Nemesis = []string{nemesis.Swarm}
	runs := 0
	for s.Seed = 10; s.Seed < 20; s.Seed++ {
		recommended := s.Recommended()
		if recommended == nil {
			continue
		}
		runs++
		maps.Copy(s.Options, recommended)
		require.NotEqual(t, "1", s.Options["flush.messages"])
		plan, within, err := catalog.Forecast(s.Spec)
		require.NoError(t, err)
		require.NotEmpty(t, plan.Strikes)
		require.True(t, within, "seed %d", s.Seed)
	}
	require.Equal(t, 4, runs)
}

func TestSafestKafkaVariesNodesButNotTheTransactionProtocol(t *testing.T) {
	spec := realSystemSpec("kafka", "", "")
	spec.Workload = "txn"
	s := safest(t, spec)
	require.NotContains(t, s.Pinned, "nodes")
	require.Equal(t, "auto", s.Options["transaction.protocol"])
}

func safest(t *testing.T, s experiment.Spec) experiment.Resolved {
	t.Helper()
	r, err := systems.Catalog().ResolveOffline(s)
	require.NoError(t, err)
	r, _, err = r.Safest()
	require.NoError(t, err)
	return r
}
