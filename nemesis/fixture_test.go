package nemesis_test

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// builtinSet returns a set of the built-in faults and the extra ones.
func builtinSet(t require.TestingT, extra ...nemesis.Kind) *nemesis.Set {
	set, err := nemesis.NewSet(append(nemesis.Builtin(), extra...)...)
	require.NoError(t, err)
	return set
}

// runFaults runs injections of built-in faults against c, and returns the history.
func runFaults(ctx context.Context, t *testing.T, c harness.Cluster, injections ...harness.Strike) (histories.History, error) {
	t.Helper()
	return runFaultsWithSet(ctx, t, builtinSet(t), c, injections...)
}

// runFaultsWithSet is like runFaults, but uses the faults of set.
func runFaultsWithSet(ctx context.Context, t *testing.T, set *nemesis.Set, c harness.Cluster, injections ...harness.Strike) (histories.History, error) {
	t.Helper()
	return runPlan(ctx, t, set, c, harness.Plan{Strikes: injections})
}

// runWithWipesWait is like runFaults, but each wipe waits for previously wiped peers to catch up,
// as in a plan from MakePlan.
func runWithWipesWait(ctx context.Context, t *testing.T, c harness.Cluster, injections ...harness.Strike) (histories.History, error) {
	t.Helper()
	return runPlan(ctx, t, builtinSet(t), c, harness.Plan{Strikes: injections, WipesWait: true})
}

func runPlan(ctx context.Context, t *testing.T, set *nemesis.Set, c harness.Cluster, plan harness.Plan) (histories.History, error) {
	t.Helper()
	for i := range plan.Strikes {
		plan.Strikes[i].ID = 100 - i // arbitrary IDs, on which the engine must not depend
	}
	return runNumberedPlan(ctx, t, set, c, plan)
}

// runNumberedPlan keeps the IDs, to which the steps of an episode refer.
func runNumberedPlan(ctx context.Context, t *testing.T, set *nemesis.Set, c harness.Cluster, plan harness.Plan) (histories.History, error) {
	t.Helper()
	n, err := set.New(plan)
	require.NoError(t, err)
	require.NoError(t, n.Supports(c))
	start := time.Now()
	rec := histories.NewRecorder(io.Discard, func() time.Duration { return time.Since(start) }).Keep()
	s := harness.Stage{
		Cluster: c, Start: start, Clients: 2, Processes: func() []int { return []int{4, 5} }, Logger: slog.New(slog.DiscardHandler),
		Restore: func(ctx context.Context) error {
			maker, ok := harness.Can[harness.TopicMaker](c)
			if !ok {
				return harness.ErrUnsupported
			}
			return maker.CreateTopic(ctx, harness.Topic{Name: "log", Partitions: 1})
		},
		Record: rec.Record,
	}
	err = n.Run(ctx, s)
	require.Empty(t, n.Now())
	return rec.History(), err
}

func faultAt(fault string, at, duration time.Duration) harness.Strike {
	return harness.Strike{Fault: fault, At: at, For: duration, Pick: 11}
}

func startCluster(t *testing.T, opt fakecluster.Options, sizes ...int) *fakecluster.Cluster {
	t.Helper()
	c := fakecluster.New(opt, sizes...)
	require.NoError(t, c.Start(t.Context()))
	return c
}

// formatOps formats each operation of a history, as in "inject kill:leader n1".
func formatOps(h histories.History) []string {
	var all []string
	for op := range h.Ops() {
		s := strings.TrimSpace(op.F + " " + op.Fault + " " + op.Node)
		if op.Effect != "" {
			s += " (" + op.Effect + ")"
		}
		if op.Err != "" {
			s += " !" + op.Err
		}
		all = append(all, s)
	}
	return all
}

// injectionsOf returns the fault injections of a history.
func injectionsOf(h histories.History) []histories.Strike { return histories.EventsOf(h).Strikes }

// notesOf returns a history's notes of one type.
func notesOf(h histories.History, note string) []histories.Noted {
	return slices.DeleteFunc(histories.EventsOf(h).Notes, func(n histories.Noted) bool { return n.Note != note })
}

// promotionsOf returns the promotions that were not rejected.
func promotionsOf(h histories.History) []histories.Noted {
	return slices.DeleteFunc(notesOf(h, histories.NotePromote), func(n histories.Noted) bool { return n.Promote == nil })
}

// caughtUpAt returns the time of a node's first recorded catch-up.
func caughtUpAt(t *testing.T, h histories.History, node string) time.Duration {
	t.Helper()
	for _, n := range notesOf(h, histories.NoteCaughtUp) {
		if n.Node() == node {
			return time.Duration(n.Time)
		}
	}
	t.Fatalf("%s has not caught up", node)
	return 0
}

// bareCluster hides all optional capabilities of a cluster.
type bareCluster struct{ harness.Cluster }

// plainDeployment implements harness.Deployment. A test's cluster embeds it and overrides a method.
type plainDeployment struct{}

func (plainDeployment) Helpers() []harness.NodeID   { return nil }
func (plainDeployment) NonVoters() []harness.NodeID { return nil }
func (plainDeployment) StartTime() time.Duration    { return 0 }
