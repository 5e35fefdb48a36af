package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/program/programtest"
)

// TestFloor: the floor acknowledges requests of several clients, with and without sync.
func TestFloor(t *testing.T) {
	own := programtest.Assay(t)
	for copies, fsync := range map[int]bool{2: false, 3: true} {
		floor, err := StartFloor(own, t.TempDir(), fsync, copies)
		require.NoError(t, err)
		l := Load{InFlight: 8, Time: 500 * time.Millisecond, Size: 100, Records: 3}
		all, err := Measure(t.Context(), l, floor)
		for err != nil && strings.Contains(err.Error(), "nothing was acknowledged") && l.Time < time.Minute {
			l.Time *= 4 // a machine so busy that there was no time for one
			all, err = Measure(t.Context(), l, floor)
		}
		require.NoError(t, err)
		require.Len(t, all, 1)
		require.Positive(t, all[0].PerSecond)
		require.LessOrEqual(t, all[0].P50, all[0].P99)
		require.NoError(t, floor.Close())
	}
}

func TestCommitted(t *testing.T) {
	require.EqualValues(t, 5, committed([floorReplicas]int64{9, 0, 5}, 2))
	require.EqualValues(t, 0, committed([floorReplicas]int64{9, 0, 0}, 2))
	require.EqualValues(t, 4, committed([floorReplicas]int64{9, 4, 5}, 3))
}
