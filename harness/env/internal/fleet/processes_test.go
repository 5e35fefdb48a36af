package fleet

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

// The local environment explains an exit by listening on the node's port. A wait that was still
// connecting to that port would report that the node has started.
func TestExitIsExplainedAfterTheWait(t *testing.T) {
	n, p, waitEnded := &Member{Turn: NewNodeLock("n1")}, NewProcess(), false
	p.Exit, p.Explain = 1, func(err error) error {
		assert.True(t, waitEnded)
		return err
	}
	n.lastProcess.Store(p)
	p.End()
	err := awaitUnlessNodeExits(t.Context(), []*Member{n}, func(ctx context.Context) error {
		<-ctx.Done()
		waitEnded = true
		return ctx.Err()
	})
	require.ErrorIs(t, err, harness.ErrNodeExited)
}
