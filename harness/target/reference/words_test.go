package reference

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// The promise and the invariants know why a node stays away, or a promote is refused, by a word in
// the broker's own error. They do not import the broker, so this keeps the words in step.
func TestWordsThatTheJudgeLooksFor(t *testing.T) {
	require.ErrorContains(t, protocol.ErrUnsafe, "not safe")
	require.ErrorContains(t, commitlog.ErrCorrupt, "corrupt")
	require.ErrorContains(t, consensus.ErrFailed, "disk")
}
