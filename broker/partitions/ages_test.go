package partitions

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// Logs of earlier versions have records with any timestamp. None of them keeps retention from
// removing the others, and each goes when it has been there for long enough itself.
func TestImpossibleTimestampsExpire(t *testing.T) {
	const keep = 24 * time.Hour
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			at   func(now time.Time) int64
			want time.Duration // how long it stays; at most a check longer
		}{
			"right":           {time.Time.UnixMilli, keep},
			"half an hour":    {func(now time.Time) int64 { return now.Add(30 * time.Minute).UnixMilli() }, keep + 30*time.Minute},
			"microseconds":    {time.Time.UnixMicro, keep},
			"nanoseconds":     {time.Time.UnixNano, keep},
			"years ahead":     {func(now time.Time) int64 { return now.AddDate(70, 0, 0).UnixMilli() }, keep},
			"not in a header": {func(time.Time) int64 { return math.MaxInt64 }, keep},
		} {
			f := newFeeder(0, 1)
			require.NoError(t, f.topic("t", 1, 1))
			late := plain(1)
			late.time = c.at(time.Now())
			require.NoError(t, f.batch(1, 0, late))
			p := f.m.Partition(topicID(1), 0)
			begun := time.Now()
			for p.Expired(time.Now().Add(-keep).UnixMilli(), -1, math.MaxInt64, time.Now()) == 0 {
				require.LessOrEqual(t, time.Since(begun), 2*keep, name)
				time.Sleep(time.Minute)
			}
			require.InDelta(t, c.want.Minutes(), time.Since(begun).Minutes(), 2, name)
		}
	})
}
