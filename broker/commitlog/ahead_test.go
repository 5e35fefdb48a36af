package commitlog

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

// Once a file has taken blocks, every later write finds its own. It never has more than an eighth
// to spare, nor more than the segment can use.
func TestBlocksAhead(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, limit := range []int64{segmentHeader + 4096, segmentHeader + 64<<20, segmentHeader + 100_000_000, segmentHeader + 1<<30} {
		for _, longest := range []int64{2000, 300_000, 8 << 20} {
			has, calls := int64(0), 0
			for from := int64(segmentHeader); from < limit; {
				to := min(from+1+r.Int64N(longest), limit)
				if end := blocksAhead(from, to, limit); end > 0 {
					require.GreaterOrEqual(t, end, to)
					require.LessOrEqual(t, end, min(limit, to+to/8))
					has, calls = end, calls+1
				}
				if has > 0 && has < to && to < limit {
					t.Fatalf("a write up to %d has blocks up to %d", to, has)
				}
				from = to
			}
			require.Equal(t, limit > 8*leastStep, calls > 0)
			require.Less(t, calls, 100)
		}
	}
}

// Blocks that were taken ahead are no part of the log: not a torn tail, and not after a truncation.
func TestBlocksAheadOnARealDisk(t *testing.T) {
	dir, err := vfs.OS(t.TempDir())
	require.NoError(t, err)
	l := mustOpen(t, dir, Options{})
	var last Frame
	for l.End() < 9*leastStep {
		last = mustAppend(t, l, 1, string(make([]byte, 300_000)))[0]
	}
	require.NoError(t, l.Truncate(last.Position))
	mustAppend(t, l, 2, string(make([]byte, 2*leastStep)))
	require.NoError(t, l.Close())
	again := mustOpen(t, dir, Options{})
	require.Equal(t, l.Tail(), again.Tail())
	require.Zero(t, again.Recovery().TruncatedBytes)
	require.NoError(t, again.Close())
}

// A log that nobody flushes does so by itself before a segment is full: late for a burst, and early
// while the load lasts.
func TestFlushesBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const mib = 1 << 20
		l := mustOpen(t, newDisk(1), Options{SegmentBytes: 64 * mib})
		untilAFlush := func() (appended int) {
			for appended == 0 || l.Flushed() < l.End() {
				mustAppend(t, l, 1, string(make([]byte, mib-frameOverhead)))
				synctest.Wait()
				appended++
			}
			return appended
		}
		require.Equal(t, 33, untilAFlush(), "more than there is room left")
		require.Equal(t, 9, untilAFlush(), "more than mostUnsynced")
		time.Sleep(busyFor) // of virtual time
		require.Equal(t, 12, untilAFlush(), "more than the 10 MiB that are left")
		require.NoError(t, l.Close())
	})
}

// With long segments more may wait for a flush. A power loss takes only that: what a flush has
// covered stays, and so does a segment that has another behind it.
func TestLongSegmentsFlushLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, o := newDisk(1), Options{SegmentBytes: 1 << 30}
		l := mustOpen(t, d, o)
		survives := func() int64 {
			img, _ := d.Image(vfs.PowerLoss)
			after := mustOpen(t, img, o)
			require.NoError(t, after.Close())
			return after.End()
		}
		flushed := mustAppend(t, l, 1, "confirmed")[0].End
		mustFlush(t, l)
		for l.End() <= mostUnsynced+1<<20 {
			mustAppend(t, l, 1, string(make([]byte, 1<<20)))
		}
		synctest.Wait()
		require.Equal(t, flushed, l.Flushed())
		require.GreaterOrEqual(t, survives(), flushed)
		require.NoError(t, l.Roll())
		require.Equal(t, l.End(), survives())
		require.NoError(t, l.Close())
	})
}
