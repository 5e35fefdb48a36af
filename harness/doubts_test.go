package harness_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/log"
)

// abler is a cluster with one more ability.
type abler struct {
	harness.Cluster
	ability any
}

func (a abler) Parts() []any { return []any{a.ability, a.Cluster} }

type doubts []string

func (d doubts) Doubts() []string { return d }

// breaksAfter is an environment that breaks after some time.
type breaksAfter time.Duration

func (d breaksAfter) Watch(ctx context.Context) error {
	if !harness.Sleep(ctx, time.Duration(d)) {
		return ctx.Err()
	}
	return errors.New("the disks are gone")
}

type startTime time.Duration

func (d startTime) StartTime() time.Duration { return time.Duration(d) }

// verdict judges a run as that of a system that promises everything.
func (r *result) verdict(t *testing.T) judge.Judgement {
	return judge.Judge(t.Context(), judge.Input{History: r.file, Rules: log.Judging, Promise: contract.Promise{Groups: 1}})
}

func TestADoubtMakesALossUnknown(t *testing.T) {
	const why = "the disk cannot see sync(2)"
	for _, c := range []struct {
		faults string
		doubts doubts
		want   int
	}{
		{"power", nil, judge.ExitInvalid},
		{"power", doubts{why}, judge.ExitUnknown},
		{"kill", doubts{why}, judge.ExitValid},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := run(t.Context(), t, abler{fakecluster.New(fakecluster.Options{}, 1), c.doubts}, c.faults, nil)
			require.NoError(t, r.err)
			j := r.verdict(t)
			require.Equal(t, c.want, j.Exit, "%v: %+v %v", c, j.Anomalies, j.Unknown)
			if c.want == judge.ExitUnknown {
				require.Contains(t, j.Unknown[0], "lost-write may or may not be allowed: "+why)
				require.Greater(t, len(j.Anomalies), 1, "what follows from the loss is in doubt, too")
			}
		})
	}
}

func TestABrokenEnvironmentEndsTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakecluster.New(fakecluster.Options{}, 1)
		r := run(t.Context(), t, abler{c, breaksAfter(12 * time.Second)}, "power", nil)
		require.EqualError(t, r.err, "the test environment failed: the disks are gone")
		require.Less(t, r.took, 13*time.Second)
		require.Empty(t, c.Hurt())
		j := r.verdict(t)
		require.NotEmpty(t, j.Anomalies)
		require.Equal(t, judge.ExitError, j.Exit, "also when it is judged again")
	})
	synctest.Test(t, func(t *testing.T) {
		r := run(t.Context(), t, abler{fakecluster.New(fakecluster.Options{}, 1), breaksAfter(time.Hour)}, "kill", nil)
		require.NoError(t, r.err)
		require.Equal(t, judge.ExitValid, r.verdict(t).Exit)
	})
}

// A replica that shows its last message late is not accused. One that never shows it is.
func TestScansSettle(t *testing.T) {
	for _, c := range []struct {
		settle, late time.Duration
		want         int
		longest      time.Duration
	}{
		{0, 5 * time.Second, judge.ExitInvalid, 21 * time.Second},
		{10 * time.Second, 0, judge.ExitValid, 21 * time.Second},
		{10 * time.Second, 5 * time.Second, judge.ExitValid, 28 * time.Second},
		{10 * time.Second, time.Hour, judge.ExitInvalid, 33 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			shown := time.Now().Add(20*time.Second + c.late)
			cluster := fakecluster.New(fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
				if op.F == histories.Scan && op.Node == "n2" && time.Now().Before(shown) {
					op.HW--
					if n := len(op.Msgs); n > 0 && op.Msgs[n-1].Offset == op.HW {
						op.Msgs = op.Msgs[:n-1]
					}
				}
				return op, err
			}}, 2)
			r := run(t.Context(), t, cluster, "none", func(test *harness.Test) { test.Settle, test.Clients = c.settle, 1 })
			require.NoError(t, r.err)
			require.Equal(t, c.want, r.verdict(t).Exit, "%+v", c)
			require.Less(t, r.took, c.longest, "%+v", c)
		})
	}
}

func TestFinalReadsSettle(t *testing.T) {
	for settle, want := range map[time.Duration]int{0: judge.ExitInvalid, 10 * time.Second: judge.ExitValid} {
		synctest.Test(t, func(t *testing.T) {
			shown := time.Now().Add(23 * time.Second)
			cluster := fakecluster.New(fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
				if op.F == histories.Final && time.Now().Before(shown) {
					op.HW, op.Msgs = 0, nil // a new leader that does not know yet what is committed
				}
				return op, err
			}}, 2)
			r := run(t.Context(), t, cluster, "none", func(test *harness.Test) { test.Settle = settle })
			require.Equal(t, want, r.verdict(t).Exit)
		})
	}
}

func TestAGroupWithoutALeaderIsNoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		elected := time.Now().Add(time.Second)
		r := run(t.Context(), t, fakecluster.New(fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if time.Now().Before(elected) {
				s.Role = harness.RoleFollower
			}
			return s
		}}, 3), "wipe:follower", nil)
		e := histories.EventsOf(r.file)
		require.Equal(t, map[int][]string{0: {"n1", "n2", "n3"}}, e.Groups())
		require.Empty(t, e.LeaderAt(0, histories.Never))
		damage := contract.FactsOf(e).Damages[0]
		require.Zero(t, damage.Group)
		require.True(t, damage.Led, "any member may have led")
	})
}

func TestTheRecoveryWaitsForSlowStarters(t *testing.T) {
	for start, recovered := range map[time.Duration]bool{0: false, 150 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			well := time.Now().Add(170 * time.Second)
			c := fakecluster.New(fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				s.CaughtUp = time.Now().After(well)
				return s
			}}, 2)
			require.Equal(t, recovered, run(t.Context(), t, abler{c, startTime(start)}, "none", nil).ex.Recovered)
		})
	}
}
