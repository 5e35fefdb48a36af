package raftkv

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
)

func specWithBug(bug, workload string) assaytest.Spec {
	return assaytest.Spec{
		Env: *env, Target: "raftkv.yaml", Workload: workload, Seed: 1, Options: map[string]string{"bug": bug},
	}
}

// TestBugs needs no fault: the disks show the first two bugs, and followers always lag a little.
func TestBugs(t *testing.T) {
	for _, c := range []struct {
		bug   string
		class checker.Class
		cause string
	}{
		{"early-ack", checker.EarlyAck, cause.EarlyAck},
		{"no-fsync", checker.EarlyAck, cause.EarlyAck},
		{"stale-read", checker.StaleRead, cause.LaggingReplica},
	} {
		for _, workload := range []string{"log", "register"} {
			t.Run(c.bug+"/"+workload, func(t *testing.T) {
				t.Parallel()
				spec := specWithBug(c.bug, workload)
				spec.Nemesis, spec.Time = []string{"none"}, 5*time.Second
				incidents := assaytest.Run(t, spec, assaytest.With(Catalog), assaytest.ExpectInvalid()).Summary.Incidents
				isExpected := func(i judge.Incident) bool { return i.Class == c.class && i.Cause.Name == c.cause }
				require.True(t, slices.ContainsFunc(incidents, isExpected), "%+v", incidents)
			})
		}
	}
}

// An isolated leader acknowledges a message until it steps down, and its successor never gets it. The script
// sends its own: one of the load's may be acknowledged while the partition is still being set up, which proves nothing.
func TestEarlyAckIsTheCauseOfItsLoss(t *testing.T) {
	t.Parallel()
	const maxAttempts = 8 // the leader may step down before the send reaches it
	var sent assaytest.Message
	var sendErr error
	res := assaytest.Run(t, specWithBug("early-ack", "log"), assaytest.With(Catalog), assaytest.ExpectInvalid(),
		assaytest.Script(func(s *assaytest.Stage) {
			for range maxAttempts {
				old := s.Leader()
				heal := s.Inject("partition/alone", old)
				sent, sendErr = s.Send(old)
				s.Await("new-leader", old)
				if sendErr == nil {
					return
				}
				heal()
				s.Await("recovered")
			}
		}))
	require.NoError(t, sendErr, "no isolated leader acknowledged a message")
	incident, own := res.IncidentOf(sent.Value)
	require.NotNil(t, incident, "no anomaly names message %d", sent.Value)
	require.Equal(t, checker.LostWrite, own.Class, own.Text)
	require.Equal(t, cause.EarlyAck, own.Name, own.Text)
}

// No client sees a follower's state, so only the comparison of the replicas finds this bug.
func TestDivergedFollower(t *testing.T) {
	t.Parallel()
	for _, workload := range []string{"log", "register"} {
		t.Run(workload, func(t *testing.T) {
			t.Parallel()
			spec := specWithBug("follower-skips", workload)
			spec.Nemesis, spec.Time = []string{"none"}, 5*time.Second
			requireDivergence(t, assaytest.Run(t, spec, assaytest.With(Catalog), assaytest.ExpectInvalid()).Summary.Anomalies)
		})
	}
}

func TestRemovedMemberForgetsItsState(t *testing.T) {
	t.Parallel()
	spec := specWithBug("forgets-state", "log")
	spec.Nemesis = []string{"swarm/removed-leader"}
	requireDivergence(t, assaytest.Run(t, spec, assaytest.With(Catalog), assaytest.ExpectInvalid()).Summary.Anomalies)
}

func requireDivergence(t *testing.T, found []judge.AnomalySummary) {
	t.Helper()
	isDivergence := func(a judge.AnomalySummary) bool { return a.Class == checker.ReplicaDivergence }
	require.True(t, slices.ContainsFunc(found, isDivergence), "%+v", found)
}
