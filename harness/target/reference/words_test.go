package reference

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/consensus"
)

// Where a run has no causes, the promise knows why a node stays away by a word in the broker's own
// error. It does not import the broker, so this keeps the words in step.
func TestWordsThatTheJudgeLooksFor(t *testing.T) {
	require.ErrorContains(t, commitlog.ErrCorrupt, "corrupt")
	require.ErrorContains(t, consensus.ErrFailed, "disk")
}
