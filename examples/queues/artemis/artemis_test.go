package artemis

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
)

func partition(arbiter string) assaytest.Spec {
	return assaytest.Spec{
		Env: "linux", Target: "artemis.yaml", Options: map[string]string{"arbiter": arbiter},
		Plan: experiment.PlanFile{File: "partition.yaml"}, Time: 28 * time.Second, Rate: 50,
	}
}

// The isolated primary loses its lock and exits, and the backup has all its messages.
func TestLockManagerFailsOver(t *testing.T) {
	assaytest.Run(t, partition("LOCK_MANAGER"), assaytest.With(Catalog))
}

// The backup of a single pair has no other broker to ask, so it activates beside the primary.
func TestQuorumVotingHasSplitBrain(t *testing.T) {
	res := assaytest.Run(t, partition("QUORUM_VOTING"), assaytest.With(Catalog), assaytest.ExpectInvalid())
	require.Equal(t, "split-brain", res.Summary.Incidents[0].Cause.Name)
}
