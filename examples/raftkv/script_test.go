package raftkv

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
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
