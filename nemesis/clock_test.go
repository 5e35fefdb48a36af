package nemesis_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
)

// clocked is a cluster whose nodes either read their shifted clocks or do not.
type clocked struct {
	*fakecluster.Cluster
	reads  bool
	offset time.Duration
}

func (c *clocked) Parts() []any { return []any{c} }

func (c *clocked) ShiftClock(_ harness.NodeID, offset time.Duration) (func() bool, error) {
	c.offset = offset
	return func() bool { return c.reads }, nil
}

func TestClockJumpCountsOnlyIfTheNodeSawIt(t *testing.T) {
	for _, reads := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c := &clocked{Cluster: started(t, fakecluster.Options{}, 3), reads: reads}
			h, err := stage(t.Context(), t, c, strike("clock/back", time.Second, 2*time.Second))
			require.NoError(t, err)
			s := strikesOf(h)[0]
			require.Equal(t, reads, s.Felt())
			require.LessOrEqual(t, c.offset, -time.Minute)
			require.EqualValues(t, c.offset, s.ClockOffset)
		})
	}
}
