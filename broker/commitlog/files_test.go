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

	"github.com/assay-project/assay/broker/durable"
	"github.com/assay-project/assay/internal/vfs"
)

// filesDisk is a disk with every file that a log may have: it does not begin at 0, has a
// checkpoint, and frames after that. older is an earlier copy of it, before the log was cut,
// trimmed again and written anew.
func filesDisk(t *testing.T) (d *vfs.Disk, older map[string]string, want []string) {
	d = newDisk(1)
	o := Options{SegmentBytes: 200, neverEarly: true, CheckedBytes: 1, Restore: func(io.Reader) error { return nil }}
	l := mustOpen(t, d, o)
	require.NoError(t, l.Prove(true))
	mustAppend(t, l, 1, payloads(0, 30)...)
	mustFlush(t, l)
	trim := func(segments int) {
		require.NoError(t, l.TrimHead(l.segments[segments].index[0], writerTo(func(io.Writer) (int64, error) { return 0, nil })))
	}
	trim(2)
	require.NoError(t, l.Checkpoint(l.Tail(), writerTo(func(io.Writer) (int64, error) { return 0, nil })))
	older = dump(t, d)
	require.NoError(t, l.Truncate(l.recent[len(l.recent)-6].Position))
	mustAppend(t, l, 2, payloads(50, 60)...)
	mustFlush(t, l)
	trim(1)
	require.NoError(t, l.Checkpoint(l.recent[len(l.recent)-2], writerTo(func(io.Writer) (int64, error) { return 0, nil })))
	want = readAll(t, l)
	require.NoError(t, l.Close())
	return d, older, want
}

// Each small file of a log is missing, empty, cut, flipped in a bit, or of an older copy of the
// disk. The log has everything then, or it does not open, says which file it is, and changes
// nothing.
func TestEachFileDamaged(t *testing.T) {
	whole, older, want := filesDisk(t)
	files := dump(t, whole)
	for _, name := range []string{checkpointName, proofName, startName} {
		require.Contains(t, files, name)
		require.NotEqual(t, files[name], older[name])
		damaged := map[string]*string{"missing": nil}
		add := func(what, content string) { damaged[what] = &content }
		add("empty", "")
		add("older", older[name])
		for cut := range len(files[name]) {
			if cut < 100 || len(files[name])-cut < 50 {
				add(fmt.Sprint("cut at ", cut), files[name][:cut])
				flipped := []byte(files[name])
				flipped[cut] ^= 4
				add(fmt.Sprint("flipped at ", cut), string(flipped))
			}
		}
		for what, content := range damaged {
			for _, restore := range []func(io.Reader) error{nil, func(r io.Reader) error { return nil }} {
				d := newDisk(1)
				for file, data := range files {
					if file != name {
						writeFile(t, d, file, []byte(data))
					} else if content != nil {
						writeFile(t, d, file, []byte(*content))
					}
				}
				before := dump(t, d)
				l, err := Open(d, Options{SegmentBytes: 200, neverEarly: true, CheckedBytes: 1, Restore: restore}, nil)
				if err == nil {
					require.Equal(t, want, readAll(t, l), "%s %s", name, what)
					require.NotEqual(t, Disproven, l.Recovery().Proof, "%s %s", name, what)
					if name == proofName && (what == "missing" || what == "empty" || what == "older") {
						require.Equal(t, Unproven, l.Recovery().Proof, "%s %s", name, what)
					}
					require.NoError(t, l.Close())
				}
				if name != startName {
					require.NoError(t, err, "%s %s", name, what)
					continue
				}
				require.ErrorIs(t, err, ErrCorrupt, "%s %s", name, what)
				require.ErrorContains(t, err, "start", what)
				require.Equal(t, before, dump(t, d), "%s %s", name, what)
			}
		}
	}
}

// A file of a later format is named as such, and stays as it is.
func TestLaterFormats(t *testing.T) {
	whole, _, _ := filesDisk(t)
	files := dump(t, whole)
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
			for _, slot := range [][]byte{b, b[proofSlot:]} {
				slot[proofVersionAt] = 1
				binary.BigEndian.PutUint32(slot, crc32.Checksum(slot[4:proofRecord], castagnoli))
			}
		default:
			binary.BigEndian.PutUint32(b[8:], segmentVersion+1)
			binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:segmentHeader], castagnoli))
		}
		d := newDisk(1)
		for file, data := range files {
			writeFile(t, d, file, []byte(data))
		}
		writeFile(t, d, name, b)
		before := dump(t, d)
		_, err := Open(d, Options{CheckedBytes: 1, Restore: func(io.Reader) error { return nil }}, nil)
		require.ErrorIs(t, err, durable.ErrLater, name)
		require.NotErrorIs(t, err, ErrCorrupt, name)
		require.ErrorContains(t, err, name)
		require.Equal(t, before, dump(t, d))
	}
}

// A log that was begun anew elsewhere, with the start of an earlier time: nothing is taken for the
// remains of that one.
func TestStartOfAnEarlierTime(t *testing.T) {
	o := Options{SegmentBytes: 200, neverEarly: true}
	other := mustOpen(t, newDisk(2), o)
	mustAppend(t, other, 1, payloads(0, 30)...)
	at := other.Tail()
	low := other.segments[1].index[0]
	state := writerTo(func(io.Writer) (int64, error) { return 0, nil })
	d := newDisk(1)
	l := mustOpen(t, d, o)
	require.NoError(t, l.Reset(at, state))
	start := readFile(t, d, startName)
	require.NoError(t, l.Reset(low, state))
	mustAppend(t, l, 1, "one", "two")
	require.NoError(t, l.Close())
	writeFile(t, d, startName, start)
	before := dump(t, d)
	_, err := Open(d, o, nil)
	var corrupt *CorruptError
	require.True(t, errors.As(err, &corrupt), "%v", err)
	require.Equal(t, before, dump(t, d))
	require.True(t, slices.Contains([]string{startName, segmentName(at.Position)}, corrupt.File))
}
