package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// newDiskWithAllFiles returns a disk whose log has a start file, a proof file, a checkpoint, and
// frames after the checkpoint. older holds the files as they were before a truncation, more appends
// and a second trim. want holds the log's payloads.
func newDiskWithAllFiles(t *testing.T) (d *vfs.Disk, older map[string]string, want []string) {
	d = newDisk(1)
	o := Options{SegmentBytes: 200, noEarlyRoll: true, CheckedBytes: 1, Restore: func(io.Reader) error { return nil }}
	l := mustOpen(t, d, o)
	require.NoError(t, l.Prove(true))
	mustAppend(t, l, 1, payloads(0, 30)...)
	mustFlush(t, l)
	trim := func(segments int) {
		require.NoError(t, l.TrimHead(l.segments[segments].index[0], writerToFunc(func(io.Writer) (int64, error) { return 0, nil })))
	}
	trim(2)
	require.NoError(t, l.Checkpoint(l.Tail(), writerToFunc(func(io.Writer) (int64, error) { return 0, nil })))
	older = snapshotFiles(t, d)
	require.NoError(t, l.Truncate(l.recent[len(l.recent)-6].Position))
	mustAppend(t, l, 2, payloads(50, 60)...)
	mustFlush(t, l)
	trim(1)
	require.NoError(t, l.Checkpoint(l.recent[len(l.recent)-2], writerToFunc(func(io.Writer) (int64, error) { return 0, nil })))
	want = readAll(t, l)
	require.NoError(t, l.Close())
	return d, older, want
}

// Each metadata file in turn is removed, emptied, truncated, bit-flipped, or replaced by an older
// version. Open must either recover every frame, or fail with the file's name and change nothing.
func TestDamagedMetadataFiles(t *testing.T) {
	intact, older, want := newDiskWithAllFiles(t)
	files := snapshotFiles(t, intact)
	for _, name := range []string{checkpointName, proofName, startName} {
		require.Contains(t, files, name)
		require.NotEqual(t, files[name], older[name])
		damaged := map[string]*string{"missing": nil}
		add := func(variant, content string) { damaged[variant] = &content }
		add("empty", "")
		add("older", older[name])
		for off := range len(files[name]) {
			if off < 100 || len(files[name])-off < 50 {
				add(fmt.Sprint("truncated at ", off), files[name][:off])
				flipped := []byte(files[name])
				flipped[off] ^= 4
				add(fmt.Sprint("flipped at ", off), string(flipped))
			}
		}
		for variant, content := range damaged {
			for _, restore := range []func(io.Reader) error{nil, func(r io.Reader) error { return nil }} {
				d := newDisk(1)
				for file, data := range files {
					if file != name {
						writeFile(t, d, file, []byte(data))
					} else if content != nil {
						writeFile(t, d, file, []byte(*content))
					}
				}
				before := snapshotFiles(t, d)
				l, err := Open(d, Options{SegmentBytes: 200, noEarlyRoll: true, CheckedBytes: 1, Restore: restore}, nil)
				if err == nil {
					require.Equal(t, want, readAll(t, l), "%s %s", name, variant)
					require.NotEqual(t, Disproven, l.Recovery().Proof, "%s %s", name, variant)
					if name == proofName && (variant == "missing" || variant == "empty" || variant == "older") {
						require.Equal(t, Unproven, l.Recovery().Proof, "%s %s", name, variant)
					}
					require.NoError(t, l.Close())
				}
				if name != startName {
					require.NoError(t, err, "%s %s", name, variant)
					continue
				}
				require.ErrorIs(t, err, ErrCorrupt, "%s %s", name, variant)
				require.ErrorContains(t, err, "start", variant)
				require.Equal(t, before, snapshotFiles(t, d), "%s %s", name, variant)
			}
		}
	}
}

// Open reports a file in a newer format as such, and leaves it unchanged.
func TestNewerFormatsAreRejected(t *testing.T) {
	intact, _, _ := newDiskWithAllFiles(t)
	files := snapshotFiles(t, intact)
	names := []string{checkpointName, proofName, startName}
	for name := range files {
		if _, ok := SegmentBase(name); ok {
			names = append(names, name)
		}
	}
	require.Greater(t, len(names), 5)
	for _, name := range names {
		b := []byte(files[name])
		switch name {
		case checkpointName, startName:
			b = append([]byte("ASLGCKP3"), binary.BigEndian.AppendUint32(nil, crc32.Checksum([]byte("ASLGCKP3"), castagnoli))...)
		case proofName:
			for _, slot := range [][]byte{b, b[proofSlotSize:]} {
				slot[proofVersionOffset] = 1
				binary.BigEndian.PutUint32(slot, crc32.Checksum(slot[4:proofRecordSize], castagnoli))
			}
		default:
			binary.BigEndian.PutUint32(b[8:], segmentVersion+1)
			binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:segmentHeaderSize], castagnoli))
		}
		d := newDisk(1)
		for file, data := range files {
			writeFile(t, d, file, []byte(data))
		}
		writeFile(t, d, name, b)
		before := snapshotFiles(t, d)
		_, err := Open(d, Options{CheckedBytes: 1, Restore: func(io.Reader) error { return nil }}, nil)
		require.ErrorIs(t, err, durable.ErrLater, name)
		require.NotErrorIs(t, err, ErrCorrupt, name)
		require.ErrorContains(t, err, name)
		require.Equal(t, before, snapshotFiles(t, d))
	}
}

// The log is reset twice, and the start file of the first reset is restored. Open must not delete
// the current segments as leftovers.
func TestOutdatedStartFileIsCorruption(t *testing.T) {
	o := Options{SegmentBytes: 200, noEarlyRoll: true}
	other := mustOpen(t, newDisk(2), o)
	mustAppend(t, other, 1, payloads(0, 30)...)
	at := other.Tail()
	low := other.segments[1].index[0]
	state := writerToFunc(func(io.Writer) (int64, error) { return 0, nil })
	d := newDisk(1)
	l := mustOpen(t, d, o)
	require.NoError(t, l.Reset(at, state))
	start := readFile(t, d, startName)
	require.NoError(t, l.Reset(low, state))
	mustAppend(t, l, 1, "one", "two")
	require.NoError(t, l.Close())
	writeFile(t, d, startName, start)
	before := snapshotFiles(t, d)
	_, err := Open(d, o, nil)
	var corrupt *CorruptError
	require.True(t, errors.As(err, &corrupt), "%v", err)
	require.Equal(t, before, snapshotFiles(t, d))
	require.True(t, slices.Contains([]string{startName, segmentName(at.Position)}, corrupt.File))
}
