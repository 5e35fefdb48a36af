package grouped

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/gather"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/internal/vfs"
)

// stored is a log with batches of one partition.
type stored struct {
	disk    *vfs.Disk
	log     *commitlog.Log
	part    partitions.Index
	entries []partitions.Entry
	batches [][]byte
}

func store(t *testing.T, sizes ...int) *stored {
	s := &stored{disk: vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1})}
	var err error
	s.log, err = commitlog.Open(s.disk, commitlog.Options{}, nil)
	require.NoError(t, err)
	for i, size := range sizes {
		s.add(t, int64(i), size)
	}
	return s
}

func (s *stored) add(t *testing.T, offset int64, size int) {
	b := kmsg.RecordBatch{FirstOffset: offset, Length: int32(49 + size), Magic: 2, NumRecords: 1, Records: bytes.Repeat([]byte{byte('a' + offset)}, size)}
	f, err := s.log.Append(1, commitlog.Kind(partitions.KindBatch), partitions.AppendBatchPayload(nil, s.part.Topic, 0, offset, b.AppendTo(nil)))
	require.NoError(t, err)
	s.entries = append(s.entries, partitions.Entry{BaseOffset: offset, Start: f.Position, Size: int32(f.End - f.Position)})
	s.batches = append(s.batches, b.AppendTo(nil))
}

// A large batch is read over the end of what came before it, which must not show.
func TestReadBatchesKeepsWhatIsThere(t *testing.T) {
	s := store(t, gather.Large, gather.Large+5, 1, 3*gather.Large, 100)
	for length := range 100 {
		for _, room := range []int{0, 1 << 20} {
			before := bytes.Repeat([]byte{'x'}, length)
			dst := append(make([]byte, 0, room), before...)
			got, err := ReadBatches(dst, s.log, &s.part, s.entries)
			require.NoError(t, err)
			require.True(t, bytes.Equal(append(before, slices.Concat(s.batches...)...), got), "after %d bytes", length)
			require.Equal(t, before, dst)
		}
	}
}

// Each read checks again, also what was whole a moment ago.
func TestReadBatchesServesNoFlippedBit(t *testing.T) {
	s := store(t, gather.Large, gather.Large)
	const file = "00000000000000000000.seg"
	header := -commitlog.SegmentEnd(0, 0)
	for i, e := range s.entries {
		for at := int64(0); at < int64(e.Size); at += 1 + at/200*997 { // all headers, and some of the rest
			require.NoError(t, s.disk.FlipBit(file, header+e.Start+at, uint8(at%8)))
			got, err := ReadBatches(nil, s.log, &s.part, s.entries)
			require.ErrorIs(t, err, commitlog.ErrCorrupt, "byte %d of batch %d", at, i)
			require.True(t, bytes.Equal(slices.Concat(s.batches[:i]...), got), "byte %d of batch %d", at, i)
			require.NoError(t, s.disk.FlipBit(file, header+e.Start+at, uint8(at%8)))
			_, err = ReadBatches(nil, s.log, &s.part, s.entries)
			require.NoError(t, err)
		}
	}
}

// The index may be older than a truncation. What was read before it stays as it is.
func TestReadBatchesAfterATruncation(t *testing.T) {
	for _, other := range []struct {
		offset int64
		size   int
	}{{1, gather.Large - 1}, {1, gather.Large + 1}, {2, gather.Large}} {
		s := store(t, gather.Large, gather.Large)
		old := slices.Clone(s.entries)
		read, err := ReadBatches(nil, s.log, &s.part, old)
		require.NoError(t, err)
		require.NoError(t, s.log.Truncate(old[1].Start))
		_, err = ReadBatches(nil, s.log, &s.part, old)
		require.ErrorIs(t, err, commitlog.ErrPosition)
		s.add(t, other.offset, other.size)
		got, err := ReadBatches(nil, s.log, &s.part, old)
		require.Error(t, err)
		require.True(t, bytes.Equal(s.batches[0], got))
		require.True(t, bytes.Equal(slices.Concat(s.batches[:2]...), read))
	}
}
