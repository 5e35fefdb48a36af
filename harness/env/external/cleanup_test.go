package external

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/owner"
)

func TestScopedCleanKeepsOtherRunsTopics(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	for _, scope := range []string{"", "other", "mine"} {
		t.Setenv(owner.ScopeEnv, scope)
		r := cleanupRecord{ID: "run-" + scope, Owner: owner.Self().String(), Finished: true, Topic: "evidence"}
		require.NoError(t, r.save())
	}
	var cleaned []string
	_, err := (&Selection{Force: true}).forEach(func(r *cleanupRecord, _ *Report) error {
		cleaned = append(cleaned, r.ID)
		return nil
	})
	require.NoError(t, err)
	require.Equal(t, []string{"run-mine"}, cleaned)
}
