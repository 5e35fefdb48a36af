package harness_test

import (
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
		r := run(t.Context(), t, fakecluster.NewElected(fakecluster.Options{Unwell: elect}, 3), "none", nil)
		require.NoError(t, r.err)
		require.Contains(t, findNotes(r.h, histories.NoteGroup)[0].Effect, "led by n1")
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
