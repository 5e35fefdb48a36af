//go:build linux

package linux

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
)

// A group commit that credited this write to the sync would lose it.
func TestSlowSyncDoesNotCoverAnOverlappingWrite(t *testing.T) {
	const delay = 4 * time.Second                                            // leaves a busy machine time for the write
	tc := newTestCluster(t, 1, func(p *target.Process) { p.User = "65534" }) // ptrace must reach another user too
	require.NoError(t, tc.Start(t.Context()))
	require.Empty(t, tc.call("n1", "write f before never"))
	heal := tc.requireInjected(tc.disks.SlowDisk(t.Context(), "n1", delay, delay))
	begin := time.Now()
	require.Equal(t, "write", tc.call("n1", "overlap f during"))
	require.GreaterOrEqual(t, time.Since(begin), delay)
	heal()
	require.Equal(t, "beforeduring", tc.call("n1", "read f"))
	tc.powerCycle("n1")
	require.Equal(t, "before", tc.call("n1", "read f"))
}
