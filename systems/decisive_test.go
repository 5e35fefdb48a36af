package systems_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/systems"
)

func TestDecisiveEpisodesFollowFromTheGuarantee(t *testing.T) {
	for _, c := range []struct {
		target, mode string
		nodes        int
		set          map[string]string
		omitted      string
	}{
		{target: "kafka", omitted: "forced-promotion"},
		{target: "etcd", omitted: "forced-promotion"},
		{target: "nats", omitted: "forced-promotion"},
		{target: "rocketmq", mode: "dledger", omitted: "failed-sync torn-write write-after-failed-sync forced-promotion"},
		{target: "rocketmq", mode: "controller", omitted: "failed-sync torn-write write-after-failed-sync forced-promotion"},
		{target: "rocketmq", mode: "master-slave", omitted: "failed-sync write-after-failed-sync last-replica forced-promotion"},
		{target: "rocketmq", mode: "master-slave", nodes: 2, omitted: "failed-sync write-after-failed-sync last-replica"},
		{
			target: "rocketmq", mode: "master-slave", set: map[string]string{"brokerRole": "ASYNC_MASTER", "inSyncReplicas": "1"},
			omitted: "lone-follower failed-sync write-after-failed-sync last-replica forced-promotion",
		},
	} {
		for seed := range uint64(3) {
			spec := experiment.Spec{
				Target: c.target, Mode: c.mode, Nodes: c.nodes, Options: c.set, Env: "linux", Seed: seed + 1,
				Nemesis: []string{nemesis.SwarmDecisive},
			}
			r, err := systems.Catalog().Resolve(t.Context(), spec)
			require.NoError(t, err, c)
			episodes, err := r.DecisiveEpisodes()
			require.NoError(t, err, c)
			var omitted, reasons []string
			for _, e := range slices.DeleteFunc(episodes, func(e nemesis.DecisiveEpisode) bool { return e.Omitted == "" }) {
				omitted, reasons = append(omitted, e.Name), append(reasons, e.Omitted)
			}
			assert.Equal(t, c.omitted, strings.Join(omitted, " "), "%+v: %q", c, reasons)
		}
	}
}

// RocketMQ leaves a failing disk unspecified, so no run could test it.
func TestFailedSyncIsPromisedOnlyIfItsLossIsForbidden(t *testing.T) {
	for _, c := range []struct {
		target, mode string
		set          map[string]string
		isPromised   bool
	}{
		{"rocketmq", "master-slave", map[string]string{"flushDiskType": "SYNC_FLUSH"}, false},
		{"kafka", "", map[string]string{"min.insync.replicas": "2", "flush.messages": "1"}, true},
		{"etcd", "", nil, true},
		{"nats", "", map[string]string{"sync_interval": "always"}, true},
		{"redis", "", map[string]string{"appendfsync": "always"}, true},
		{"rabbitmq", "quorum", nil, true},
		{"../examples/valkey.yaml", "", nil, true},
		{"../examples/valkey.yaml", "", map[string]string{"guarantee": "majority-flushed"}, true},
		{"reference", "dledger", nil, true},
		{"reference", "master-slave", map[string]string{"replication": "sync", "flush": "sync"}, true},
		{"reference", "isr", map[string]string{"min.insync.replicas": "2", "flush.messages": "1"}, true},
	} {
		r, err := systems.Catalog().Resolve(t.Context(), experiment.Spec{Target: c.target, Mode: c.mode, Options: c.set, Env: "linux", Seed: 1})
		require.NoError(t, err, c)
		attacks, err := r.Promises()
		require.NoError(t, err, c)
		var promises []string
		for _, a := range attacks {
			promises = append(promises, string(a.Promise))
			assert.Empty(t, a.Untestable, c)
		}
		assert.Contains(t, promises, "fsync", c)
		assert.Equal(t, c.isPromised, slices.Contains(promises, "failed-sync"), c)
	}
}

func TestLastReplicaNeedsDedicatedControllers(t *testing.T) {
	spec := experiment.Spec{Mode: "isr", Seed: 1, Nemesis: []string{"swarm/last-replica"}}
	require.True(t, assaytest.Run(t, spec).Summary.Episodes[0].TookPlace)

	spec.Options = map[string]string{"controllers": "0"}
	spec.Nemesis = append(spec.Nemesis, "swarm/deposed-leader") // without it, the run would be inconclusive
	missed := assaytest.Run(t, spec).Summary
	require.False(t, missed.Episodes[1].TookPlace)
	require.Contains(t, missed.Episodes[1].Reason, "the state sole-isr was not observed")
	require.NotEmpty(t, missed.Faults[len(missed.Faults)-1].Nodes, "the leader still crashes")
}

func TestBadDecisiveSelectionIsRejected(t *testing.T) {
	for selection, want := range map[string]string{
		"swarm/lone-folower":     "swarm/lone-follower",
		"swarm/crash-all,kill":   "cannot be combined",
		"swarm,swarm/crash-all":  "cannot be combined",
		"swarm/forced-promotion": "needs a manual failover",
	} {
		spec := experiment.Spec{Mode: "dledger", Seed: 1, Nemesis: strings.Split(selection, ",")}
		require.ErrorContains(t, systems.Catalog().Validate(spec), want)
	}
}
