package fleet

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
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

func TestHungStartQuotesTheLog(t *testing.T) {
	n, p, path := &Member{Turn: NewNodeLock("n1")}, NewProcess(), LogPath(t.TempDir(), "n1")
	f := &Processes{Members: []*Member{n}, sys: &target.System{StartTime: time.Hour}}
	p.Log = OutputFromNow(path)
	n.lastProcess.Store(p)
	require.NoError(t, os.WriteFile(path, []byte("empty config\n"), 0o600))
	require.Empty(t, f.DescribeHungStart("n1"), "it still has time")
	p.timedOut.Store(true)
	require.Equal(t, "n1 did not start listening within 1h0m0s: empty config", f.DescribeHungStart("n1"))
	p.End()
	require.Empty(t, f.DescribeHungStart("n1"))
}
