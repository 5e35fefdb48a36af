package raftkv

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/harness"
)

func TestDeposedLeaderServesNoOldValue(t *testing.T) {
	t.Parallel()
	spec := assaytest.Spec{Env: *env, Target: "raftkv.yaml", Workload: "register"}
	assaytest.Run(t, spec, assaytest.With(Catalog), assaytest.Script(func(s *assaytest.Stage) {
		s.Await("caught-up")
		old := s.Leader()
		_, err := s.Put(old, 1)
		require.NoError(t, err)
		s.Inject("partition/alone", old)
		s.Await("new-leader", old)
		_, err = s.Put(s.Leader(), 1)
		require.NoError(t, err)
		_, err = s.Get(old, 1)
		require.Error(t, err)
	}))
}

// The write whose sync fails spans several pages, so no later write carries it to the disk.
func TestRestartAfterAFailedSyncLosesNothing(t *testing.T) {
	t.Parallel()
	spec := assaytest.Spec{
		Env: *env, Target: "raftkv.yaml", Nodes: 1, Workload: "log", Rate: 40,
		Options: map[string]string{"size": "20000-30000"}, Time: 8 * time.Second, Seed: 1,
	}
	spec.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{
		{ID: 1, Fault: "fsync:all", At: time.Second, For: time.Second},
		{ID: 2, Fault: "power:all", At: 6 * time.Second, For: time.Second},
	}}
	assaytest.Run(t, spec, assaytest.With(Catalog))
}
