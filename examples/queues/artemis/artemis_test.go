package artemis

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
)

func spec(arbiter string) assaytest.Spec {
	return assaytest.Spec{Env: "linux", Target: "artemis.yaml", Rate: 50, Options: map[string]string{"arbiter": arbiter}}
}

func TestLockManager(t *testing.T) {
	s := spec("LOCK_MANAGER")
	s.Time, s.Nemesis = 60*time.Second, []string{"kill:leader", "partition:leader", "power:all"}
	assaytest.Run(t, s, assaytest.With(Catalog))
}

// The backup of a single pair has no other broker to ask, so it activates beside the primary.
func TestQuorumVotingHasSplitBrain(t *testing.T) {
	s := spec("QUORUM_VOTING")
	s.Time, s.Plan.File = 28*time.Second, "partition.yaml"
	res := assaytest.Run(t, s, assaytest.With(Catalog), assaytest.ExpectInvalid())
	require.EqualValues(t, "split-brain", res.Summary.Incidents[0].Cause.Name)
}
