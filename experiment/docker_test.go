package experiment

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/docker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

// panickingWorkload is a workload whose generator panics while faults are active.
type panickingWorkload struct{ harness.Workload }

func (w panickingWorkload) Generator(seed uint64) harness.Generator {
	return panickingGenerator{w.Workload.Generator(seed)}
}

type panickingGenerator struct{ harness.Generator }

func (g panickingGenerator) Next(c harness.Context) (histories.Op, harness.Status) {
	if c.Now > 4*time.Second {
		panic("injected generator panic")
	}
	return g.Generator.Next(c)
}

// panickingCluster is a Docker cluster that panics in the goroutine that pauses its leader.
type panickingCluster struct{ *docker.Cluster }

// Parts implements harness.Composed. The wrapper comes first, so that its Pause takes precedence.
func (c panickingCluster) Parts() []any { return append([]any{c}, c.Cluster.Parts()...) }

func (c panickingCluster) Pause(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	if n == "n1" {
		panic("injected pause panic")
	}
	return c.Cluster.Pause(ctx, n)
}

// After a panic anywhere in the harness, active faults are healed, the containers are removed, and
// the history can still be checked. A panic that crashes the process is tested with the supervisor,
// in package cli.
func TestHarnessPanicCleansUpContainers(t *testing.T) {
	for wantErr, c := range map[string]struct {
		workload func(harness.Workload) harness.Workload
		cluster  func(*docker.Cluster) harness.Cluster
	}{
		"injected generator panic": {
			func(w harness.Workload) harness.Workload { return panickingWorkload{w} }, func(c *docker.Cluster) harness.Cluster { return c },
		},
		"n1 panicked: injected pause panic": {
			func(w harness.Workload) harness.Workload { return w }, func(c *docker.Cluster) harness.Cluster { return panickingCluster{c} },
		},
	} {
		t.Run(wantErr, func(t *testing.T) {
			dockertest.RequireDocker(t)
			s := Default()
			s.Env, s.Store, s.Time, s.Rate = EnvDocker, t.TempDir(), 20*time.Second, 100
			s.Plan = PlanFile{Plan: &harness.Plan{Strikes: []harness.Strike{
				{ID: 1, Fault: "partition:leader/alone", At: 500 * time.Millisecond, For: 19 * time.Second},
				{ID: 2, Fault: "kill:follower", At: time.Second, For: 18 * time.Second},
				{ID: 3, Fault: "pause:all", At: 2500 * time.Millisecond, For: 15 * time.Second},
			}}}
			p, err := Standard().prepare(s)
			require.NoError(t, err)
			p.workload = c.workload(p.workload)
			newCluster := p.env.New
			p.env.New = func(cfg ClusterConfig) (harness.Cluster, func() error, error) {
				cluster, closeLogs, err := newCluster(cfg)
				require.NoError(t, err)
				return c.cluster(cluster.(*docker.Cluster)), closeLogs, nil
			}
			rec, err := p.Record(t.Context(), Hooks{})
			require.NoError(t, err)
			run := rec.Dir
			require.Empty(t, dockertest.Leftovers(t, docker.LabelRun, RunID(run)))
			require.ErrorContains(t, rec.Outcome.Err, wantErr)

			res, err := rec.Check(t.Context())
			require.NotNil(t, res)
			require.NoError(t, rec.Save(res))
			require.ErrorContains(t, err, wantErr)
			require.Equal(t, judge.ExitError, res.Summary.Exit)
			require.Len(t, res.Summary.Faults, 3)
			for _, f := range res.Summary.Faults {
				require.Positive(t, f.HealedMS, "%+v", f)
			}
			rechecked, err := Standard().Judge(t.Context(), run.Dir(), JudgeOptions{})
			require.NoError(t, err)
			require.Equal(t, judge.ExitUnknown, rechecked.Summary.Exit, rechecked.Why())
			require.Positive(t, rechecked.Summary.Ops.OK)
		})
	}
}
