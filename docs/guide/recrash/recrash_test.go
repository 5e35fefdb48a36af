package recrash_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/docs/guide/recrash"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

func catalog(k nemesis.Kind) experiment.Catalog {
	c := experiment.Standard()
	c.Faults = append(c.Faults, k)
	return c
}

func spec(faults ...string) experiment.Spec {
	s := experiment.Default()
	s.Nemesis, s.Options = faults, map[string]string{"preset": "vendor"} // the fake cluster below does not sync
	s.Time, s.Interval, s.Rate, s.Seed = 20*time.Second, 5*time.Second, 50, 1
	return s
}

// The reference broker loses nothing, and each injection kills its nodes twice.
func TestKillsTwice(t *testing.T) {
	res := assaytest.Run(t, spec("recrash:leader", "recrash:minority"), assaytest.With(catalog(recrash.Kind())))
	for _, f := range res.Summary.Faults[:len(res.Summary.Faults)-1] { // the last is the closing crash
		require.Regexp(t, `^n\d killed; again: n\d killed$`, f.Effect)
	}
}

// fragileCluster is a cluster with a bug that only this fault finds: a node that is killed soon
// after it starts loses the tail of its log.
type fragileCluster struct {
	*fakecluster.Cluster

	mu     sync.Mutex // guards booted
	booted map[harness.NodeID]time.Time
}

func (c *fragileCluster) Boot(ctx context.Context, n harness.NodeID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.booted[n] = time.Now()
	return c.Cluster.Boot(ctx, n)
}

func (c *fragileCluster) Kill(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.booted[n]) < 100*time.Millisecond {
		return c.CutPower(ctx, n)
	}
	return c.Cluster.Kill(ctx, n)
}

// withFragileCluster selects a catalog with the given fault and a "fake" environment that runs a
// fragileCluster.
func withFragileCluster(k nemesis.Kind) assaytest.Option {
	c := catalog(k)
	c.Environments = append(c.Environments, experiment.Environment{
		Name: "fake", Virtual: true,
		New: func(cfg experiment.ClusterConfig) (harness.Cluster, func() error, error) {
			return &fragileCluster{Cluster: fakecluster.New(fakecluster.Options{}, cfg.Config.Nodes), booted: make(map[harness.NodeID]time.Time)}, nil, nil
		},
	})
	return assaytest.With(c)
}

func TestFindsBugThatKillMisses(t *testing.T) {
	s := spec("kill:leader")
	s.Env = "fake"
	assaytest.Run(t, s, withFragileCluster(recrash.Kind()))

	s.Nemesis, s.Store, s.Keep = []string{"recrash:leader"}, t.TempDir(), experiment.KeepAlways
	res := assaytest.Run(t, s, withFragileCluster(recrash.Kind()), assaytest.ExpectInvalid())
	require.Equal(t, checker.LostWrite, res.Summary.Anomalies[0].Class)

	// The standard catalog can check the run, because the history records each fault's impact.
	rechecked, err := experiment.Standard().Judge(t.Context(), res.Summary.Run, experiment.JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, judge.ExitInvalid, rechecked.Summary.Exit)
}

// The same loss is allowed if the fault's Harm declares that it damages the disk.
func TestDeclaredImpactAllowsLoss(t *testing.T) {
	kind := recrash.Kind()
	kind.Harm = histories.HarmUnsynced
	s := spec("recrash:leader")
	s.Env = "fake"
	res := assaytest.Run(t, s, withFragileCluster(kind), assaytest.AllowPermitted())
	require.Equal(t, judge.ExitPermitted, res.Summary.Exit, res.Why())
}

// A fault that the environment does not support is rejected before the run.
func TestUnsupportedClusterIsRejected(t *testing.T) {
	set, err := nemesis.NewSet(recrash.Kind())
	require.NoError(t, err)
	faults, err := set.Faults("recrash:leader")
	require.NoError(t, err)
	c := fakecluster.New(fakecluster.Options{}, 3)
	require.NoError(t, faults[0].Supports(c))
	require.ErrorIs(t, faults[0].Supports(struct{ harness.Cluster }{c}), harness.ErrUnsupported)
}

// After a fault that destroys a disk, the nemesis monitors the node until it has caught up.
func TestImpactAndCatchUpAreRecorded(t *testing.T) {
	k := recrash.Kind()
	k.Harm = histories.HarmDisk
	events := histories.EventsOf(assaytest.Run(t, spec("recrash:follower"), assaytest.With(catalog(k))).History)
	require.NotEmpty(t, events.Strikes)
	for _, s := range events.Strikes[:len(events.Strikes)-1] { // the last is the closing crash
		require.Equal(t, histories.HarmDisk, s.Harm)
		caughtUp := false
		for _, n := range events.Notes {
			caughtUp = caughtUp || n.Note == histories.NoteCaughtUp && n.Node() == s.Nodes[0] && n.Time > s.From
		}
		require.True(t, caughtUp, "%v", s.Nodes)
	}
}

// The kind declares no traits, but Downs implies a crash. So the guarantee allows the same loss of
// consumer offsets as after kill.
func TestIsCheckedLikeKill(t *testing.T) {
	s := spec("recrash:leader")
	s.Workload, s.Options = "group", map[string]string{"preset": "vendor", "offsets": "side"}
	res := assaytest.Run(t, s, assaytest.With(catalog(recrash.Kind())), assaytest.AllowPermitted())
	require.Equal(t, judge.ExitPermitted, res.Summary.Exit, res.Why())
}
