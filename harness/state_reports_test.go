package harness_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

func TestStateThatOmitsAFieldIsAnError(t *testing.T) {
	for want, c := range map[string]struct {
		serving, caughtUp bool
		beforeLoad        bool
	}{
		"sets neither Serving for the leader nor CaughtUp": {beforeLoad: true},
		"does not set Serving for the leader n1":           {caughtUp: true, beforeLoad: true},
		"has never set CaughtUp":                           {serving: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			omit := func(s harness.NodeState) harness.NodeState {
				s.Serving, s.CaughtUp = s.Serving && c.serving, s.CaughtUp && c.caughtUp
				return s
			}
			r := run(t.Context(), t, fakecluster.New(fakecluster.Options{Unwell: omit}, 3), "none", nil)
			require.ErrorContains(t, r.err, want)
			require.Empty(t, findNotes(r.h, histories.NoteRecovery), "it would be a stall")
			require.Equal(t, c.beforeLoad, countOps(r.h, histories.Send, histories.OK) == 0)
		})
	}
}

// electedCluster elects its leaders, and changes the states that its nodes report.
type electedCluster struct {
	fakecluster.Elected
	change func(harness.NodeState) harness.NodeState
}

func newElected(change func(harness.NodeState) harness.NodeState) electedCluster {
	return electedCluster{fakecluster.NewElected(fakecluster.Options{}, 3), change}
}

func (c electedCluster) Parts() []any {
	groups, _ := harness.Can[harness.Groups](c.Elected)
	return append([]any{changedStates{groups, c.change}}, c.Elected.Parts()...)
}

type changedStates struct {
	actual harness.Groups
	change func(harness.NodeState) harness.NodeState
}

func (g changedStates) Groups() [][]harness.NodeID { return g.actual.Groups() }

func (g changedStates) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	s, err := g.actual.State(ctx, group, n)
	return g.change(s), err
}

func TestStateWithoutRolesIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		omit := func(s harness.NodeState) harness.NodeState { s.Role = ""; return s }
		r := run(t.Context(), t, newElected(omit), "none", nil)
		require.ErrorContains(t, r.err, "sets Up and Role for no node")
	})
}

func TestFollowersThatStopCatchingUpAreAFailedRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop := afterStart(func(s harness.NodeState) harness.NodeState { s.CaughtUp = false; return s })
		r := run(t.Context(), t, fakecluster.New(fakecluster.Options{Unwell: stop}, 3), "none", nil)
		require.NoError(t, r.err)
		require.False(t, r.ex.Recovered)
	})
}

// afterStart applies a change to the states that nodes report once the load has begun.
func afterStart(change func(harness.NodeState) harness.NodeState) func(harness.NodeState) harness.NodeState {
	start := time.Now()
	return func(s harness.NodeState) harness.NodeState {
		if time.Since(start) < time.Second {
			return s
		}
		return change(s)
	}
}

func TestLoadWaitsForTheFirstLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		elect := func(s harness.NodeState) harness.NodeState {
			if time.Since(start) < 3*time.Second {
				s.Role = harness.RoleFollower
			}
			return s
		}
		r := run(t.Context(), t, newElected(elect), "none", nil)
		require.NoError(t, r.err)
		note := findNotes(r.h, histories.NoteGroup)[0]
		require.Contains(t, note.Effect, "led by n1")
		require.GreaterOrEqual(t, note.Time, int64(3*time.Second))
	})
}

func TestLeadersAreSampledFromGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		deposed := afterStart(func(s harness.NodeState) harness.NodeState {
			if s.Node == "n3" {
				s.Role, s.Epoch = harness.RoleLeader, 9
			}
			return s
		})
		r := run(t.Context(), t, fakecluster.New(fakecluster.Options{Unwell: deposed}, 3), "none", nil)
		require.NoError(t, r.err)
		samples := histories.EventsOf(r.file).Observations[1]
		last := samples[len(samples)-1]
		require.Equal(t, "n3", last.Leader)
		require.EqualValues(t, 9, *last.Epoch)
		require.Equal(t, []histories.ReplicaLog{{Node: "n1", AtLeast: true, Leads: true}}, last.Logs)
	})
}
