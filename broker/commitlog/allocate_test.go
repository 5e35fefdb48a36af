package commitlog

import (
	"math/rand/v2"
	"testing"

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
	hints := &hinted{FS: dir}
	l := mustOpen(t, hints, Options{})
	var last Frame
	for l.End() < 9*leastStep {
		last = mustAppend(t, l, 1, string(make([]byte, 300_000)))[0]
	}
	require.Greater(t, hints.to, l.End())
	require.NoError(t, l.Truncate(last.Position))
	mustAppend(t, l, 2, string(make([]byte, 2*leastStep)))
	require.NoError(t, l.Close())
	again := mustOpen(t, dir, Options{})
	require.Equal(t, l.Tail(), again.Tail())
	require.Zero(t, again.Recovery().TruncatedBytes)
	require.NoError(t, again.Close())
}

// hinted is a disk that notes up to which offset a file was last told to take blocks.
type hinted struct {
	vfs.FS
	to int64
}

func (d *hinted) Open(name string, create bool) (vfs.File, error) {
	f, err := d.FS.Open(name, create)
	return hintedFile{f, d}, err
}

type hintedFile struct {
	vfs.File
	disk *hinted
}

func (f hintedFile) Allocate(off, bytes int64) {
	f.disk.to = off + bytes
	vfs.Allocate(f.File, off, bytes)
}
