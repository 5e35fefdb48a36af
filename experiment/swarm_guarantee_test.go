//go:build linux

package experiment_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/systems"
)

func realSystemSpec(target, mode, options string) experiment.Spec {
	s := experiment.Default()
	s.Env, s.Target, s.Mode, s.Options = experiment.EnvLinux, target, mode, map[string]string{}
	for option := range strings.FieldsSeq(options) {
		name, value, _ := strings.Cut(option, "=")
		s.Options[name] = value
	}
	if mode == "quorum" {
		s.Workload = "queue"
	}
	return s
}

func TestSwarmPlansStayWithinTheGuarantee(t *testing.T) {
	trials.Integration(t, "long sweep")
	catalog, seeds := systems.Catalog(), 100
	for _, s := range []experiment.Spec{
		realSystemSpec("kafka", "kraft", "acks=all min.insync.replicas=2 unclean.leader.election.enable=false"),
		realSystemSpec("kafka", "kraft", ""), // swarm chooses the options too
		realSystemSpec("rocketmq", "master-slave", "brokerRole=SYNC_MASTER flushDiskType=SYNC_FLUSH"),
		realSystemSpec("rocketmq", "dledger", ""),
		realSystemSpec("rocketmq", "controller", "allAckInSyncStateSet=true minInSyncReplicas=2 flushDiskType=SYNC_FLUSH"),
		realSystemSpec("nats", "jetstream", "sync_interval=always"),
		realSystemSpec("redis", "replication", "appendfsync=always wait=1"),
		realSystemSpec("redis", "stream", "appendfsync=always wait=1"),
		realSystemSpec("etcd", "raft", ""),
		realSystemSpec("rabbitmq", "quorum", ""),
		realSystemSpec("rabbitmq", "stream", ""),
	} {
		t.Run(s.Target+"/"+s.Mode, func(t *testing.T) {
			within, injections, kinds := 0, 0, map[string]int{}
			for seed := range seeds {
				s.Nemesis, s.Seed = []string{nemesis.Swarm}, uint64(seed)
				plan, ok, err := catalog.Forecast(s)
				require.NoError(t, err)
				require.NotEmpty(t, plan.Strikes)
				if !ok {
					continue
				}
				within, injections = within+1, injections+len(plan.Strikes)
				for _, injection := range plan.Strikes {
					kinds[injection.Fault[:strings.IndexAny(injection.Fault+":", ":/@")]]++
				}
			}
			t.Logf("%d of %d plans, with %d faults: %v", within, seeds, injections, kinds)
			assert.GreaterOrEqual(t, 4*within, 3*seeds)
			assert.GreaterOrEqual(t, injections, 5*within, "slow targets have time for few scenarios")
			for _, kind := range []string{"kill", "pause", "partition"} {
				assert.GreaterOrEqual(t, kinds[kind], within/4, kind)
			}
		})
	}
}

func TestSwarmNeverDestroysTheOnlyDisk(t *testing.T) {
	s := realSystemSpec("redis", "replication", "appendfsync=always")
	s.Nodes, s.Nemesis = 1, []string{nemesis.Swarm}
	for s.Seed = range 20 {
		plan, _, err := systems.Catalog().Forecast(s)
		require.NoError(t, err)
		require.NotEmpty(t, plan.Strikes)
		for _, fault := range nemesis.FaultsOf(plan) {
			require.NotRegexp(t, "^(wipe|corrupt)", fault, "seed %d", s.Seed)
		}
	}
}

func TestForecastConsidersTheWholePlan(t *testing.T) {
	for gap, want := range map[time.Duration]bool{time.Second: false, 30 * time.Second: true} {
		s := realSystemSpec("etcd", "raft", "")
		s.Nodes, s.Nemesis = 3, nil
		s.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{
			{ID: 1, Fault: "wipe", At: time.Second, For: time.Second},
			{ID: 2, Fault: "wipe", At: time.Second + gap, For: time.Second},
		}}
		_, within, err := systems.Catalog().Forecast(s)
		require.NoError(t, err)
		assert.Equal(t, want, within, "two of three disks are lost %v apart", gap)
	}
}

func TestMostSwarmSeedsDeleteNoTopic(t *testing.T) {
	s, keep := realSystemSpec("kafka", "kraft", "topics=2"), 0
	for seed := range uint64(10) {
		s.Nemesis, s.Seed, s.Time = []string{nemesis.Swarm}, seed, 10*time.Second
		options, err := systems.Catalog().EffectiveOptions(s)
		require.NoError(t, err)
		if options["remake"] == "never" {
			keep++
		}
	}
	assert.GreaterOrEqual(t, keep, 8)
}
