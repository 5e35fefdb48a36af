package nemesis_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

func TestServeWaitsForRecoveryAndSelectsTheAffectedNodes(t *testing.T) {
	r := episodeRun{unhealthyUntil: 6 * time.Second}
	r.run(t, `episode: 1, fault: pause, nodes: n2, at: 0s, for: 1s`,
		`episode: 1, fault: kill, nodes: n3, at: 1s, for: 1s`,
		`episode: 1, fault: serve, at: 2s, when: recovered, for: 1s`,
		`episode: 1, fault: serve, except: [3], at: 3s, for: 1s`)
	require.Equal(t, []string{"serve n3 6s-7s", "serve n2 7s-8s"}, r.timeline()[2:])
}

func TestServeDoesNotMaskAFailedRecovery(t *testing.T) {
	r := episodeRun{unhealthyUntil: time.Hour}
	r.run(t, `episode: 1, fault: kill, nodes: n3, at: 0s, for: 1s`,
		`episode: 1, fault: serve, at: 1s, when: recovered, for: 1s`,
		`episode: 2, fault: pause, at: 0s, for: 1s`)
	require.Equal(t, []string{"kill n3 0s-1s"}, r.timeline())
	require.Equal(t, []string{"", "the cluster did not recover from episode 1"}, r.outcomes())
	require.InDelta(t, 22, r.loadEnd, 1, "the recovery timeout applies once")
}

func TestRecoveryCannotBeAwaitedDuringAFault(t *testing.T) {
	_, err := readSteps(t, `episode: 1, fault: kill, at: 0s, for: 2s`, `episode: 1, fault: serve, at: 1s, when: recovered, for: 1s`)
	require.ErrorContains(t, err, "strike 1 is still active")
	_, err = readSteps(t, `episode: 1, fault: kill, at: 0s, for: 2s, heal_when: recovered`)
	require.ErrorContains(t, err, "only when")
}

func TestStepWaitsForTheLastInSyncReplica(t *testing.T) {
	r := episodeRun{script: map[int]string{1: "n2/n1 n2/n3", 4: "n2/n2/n1 n3"}}
	r.run(t, `episode: 1, fault: "kill:leader", at: 0s, when: sole-isr, for: 1s`)
	require.Equal(t, []string{"kill n2 4s-5s"}, r.timeline())
}

type deletingCluster struct {
	*fakecluster.Cluster
	harness.IntrusiveAdmin
}

func (deletingCluster) CanDeleteRecords() bool { return true }

type existingCluster struct{ deletingCluster }

func (existingCluster) DetectFaults(func(histories.Op) (histories.Op, error)) {}

func (existingCluster) RefusesTraits(histories.Traits) error { return nil }

func TestServeAndTrimRejectAnExistingCluster(t *testing.T) {
	faults, err := builtinSet(t).Faults("serve", "trim")
	require.NoError(t, err)
	own := deletingCluster{Cluster: fakecluster.New(fakecluster.Options{}, 3)}
	for _, f := range faults {
		require.NoError(t, f.Supports(own))
		require.ErrorIs(t, f.Supports(existingCluster{own}), harness.ErrUnsupported)
	}
}

func TestCustomFaultsReplaceServeAndTrim(t *testing.T) {
	custom := []nemesis.Kind{noopKind("serve"), noopKind("trim")}
	for i := range custom {
		custom[i].ByName = true
	}
	set := builtinSet(t, custom...)
	faults, err := set.Faults("serve", "trim")
	require.NoError(t, err)
	for _, f := range faults {
		require.IsType(t, noopFault{}, f)
	}

	plannedFaults := func(set *nemesis.Set) []string {
		swarm := nemesis.SwarmConfig{Seed: 1, Cluster: fakecluster.New(fakecluster.Options{}, 3), Time: time.Minute}
		plan, _, err := set.EpisodePlan(nemesis.EpisodeConfig{SwarmConfig: swarm})
		require.NoError(t, err)
		return nemesis.FaultsOf(plan)
	}
	require.Contains(t, plannedFaults(builtinSet(t)), "serve")
	require.NotContains(t, plannedFaults(set), "serve", "swarm must not mistake it for the built-in fault")
}
