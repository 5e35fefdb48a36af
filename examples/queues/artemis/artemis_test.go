package artemis

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
)

func spec(options map[string]string) assaytest.Spec {
	return assaytest.Spec{Env: "linux", Target: "artemis.yaml", Rate: 50, Options: options}
}

// The old leader returns only after the load, because a backup that joins under load can deadlock Artemis.
func TestFailoverLosesNothing(t *testing.T) {
	assaytest.Run(t, spec(nil), assaytest.With(Catalog), assaytest.Script(func(s *assaytest.Stage) {
		old := s.Leader()
		s.Inject("kill", old)
		s.Await("new-leader", old)
	}))
}

// The backup of a single pair has no other broker to ask, so it activates beside the primary.
func TestQuorumVotingHasSplitBrain(t *testing.T) {
	s := spec(map[string]string{"arbiter": "QUORUM_VOTING"})
	s.Time, s.Plan.File = 28*time.Second, "partition.yaml"
	res := assaytest.Run(t, s, assaytest.With(Catalog), assaytest.ExpectInvalid())
	require.Equal(t, "split-brain", res.Summary.Incidents[0].Cause.Name)
}
