package commitlog

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

// provenDisk holds ten frames in two flush groups, in one segment or in several.
func provenDisk(t *testing.T, o Options, complete bool) *vfs.Disk {
	d := newDisk(1)
	l := mustOpen(t, d, o)
	require.Equal(t, Proven, l.Recovery().Proof, "a new log lacks nothing")
	require.NoError(t, l.Prove(complete))
	mustAppend(t, l, 1, payloads(0, 5)...)
	mustFlush(t, l)
	mustAppend(t, l, 1, payloads(5, 10)...)
	require.NoError(t, l.Close())
	return d
}

func lastSegment(t *testing.T, d *vfs.Disk) (name string, size int) {
	for _, f := range d.Stat() {
		if _, ok, _ := parseSegmentName(f.Name); ok {
			name, size = f.Name, int(f.Size)
		}
	}
	require.NotEmpty(t, name)
	return name, size
}

// However the end of a log gets lost after it was flushed, the next start knows.
func TestDamagedEndIsDisproven(t *testing.T) {
	for what, damage := range map[string]func(d *vfs.Disk, name string, size int){
		"a flipped bit in the last flush group": func(d *vfs.Disk, name string, size int) { require.NoError(t, d.FlipBit(name, int64(size)-3, 1)) },
		"the last frame is gone": func(d *vfs.Disk, name string, size int) {
			writeFile(t, d, name, readFile(t, d, name)[:size-frameOverhead-12])
		},
		"half of the last frame is gone": func(d *vfs.Disk, name string, size int) { writeFile(t, d, name, readFile(t, d, name)[:size-20]) },
		"all frames are gone":            func(d *vfs.Disk, name string, size int) { writeFile(t, d, name, readFile(t, d, name)[:segmentHeader]) },
		"all frames are zeros": func(d *vfs.Disk, name string, size int) {
			writeFile(t, d, name, append(readFile(t, d, name)[:segmentHeader], make([]byte, 99)...))
		},
	} {
		for _, complete := range []bool{true, false} {
			t.Run(what, func(t *testing.T) {
				d := provenDisk(t, Options{}, complete)
				name, size := lastSegment(t, d)
				damage(d, name, size)
				l := mustOpen(t, d, Options{Existing: true})
				require.Equal(t, Disproven, l.Recovery().Proof)
				require.Greater(t, l.Recovery().Durable, l.End())
				require.NoError(t, l.Close())

				// The evidence lasts until the caller has drawn its conclusions.
				l = mustOpen(t, d, Options{Existing: true})
				require.Equal(t, Disproven, l.Recovery().Proof)
				require.NoError(t, l.Prove(false))
				require.NoError(t, l.Close())
				require.Equal(t, Unproven, mustOpen(t, d, Options{Existing: true}).Recovery().Proof)
			})
		}
	}
	t.Run("the last of several segments is removed", func(t *testing.T) {
		d := provenDisk(t, tinySegments, true)
		name, _ := lastSegment(t, d)
		require.NotEqual(t, segmentName(0), name)
		require.NoError(t, d.Remove(name))
		require.Equal(t, Disproven, mustOpen(t, d, tinySegments).Recovery().Proof)
	})
}

// A damaged frame near the end looks like a torn write, but the record says that it was durable.
// Who cannot go on without it keeps what is there: the frames behind the damage may be intact.
func TestDamageOfWhatWasRecorded(t *testing.T) {
	d := provenDisk(t, Options{}, true)
	name, size := lastSegment(t, d)
	require.NoError(t, d.FlipBit(name, int64(size-3), 1))
	before := dump(t, d)
	_, err := Open(d, Options{Whole: true}, nil)
	corrupt := new(CorruptError)
	require.ErrorAs(t, err, &corrupt)
	require.True(t, corrupt.Recorded)
	require.Equal(t, before, dump(t, d), "nothing was changed")
	require.Equal(t, Disproven, mustOpen(t, d, Options{}).Recovery().Proof)
	require.NotEqual(t, before, dump(t, d), "others have it")
}

// Where the caller knows that there was a log, a missing or empty first segment is no new log.
func TestMissingLogIsCorrupt(t *testing.T) {
	for what, damage := range map[string]func(d *vfs.Disk, name string){
		"removed": func(d *vfs.Disk, name string) { require.NoError(t, d.Remove(name)) },
		"emptied": func(d *vfs.Disk, name string) { writeFile(t, d, name, nil) },
		"cut":     func(d *vfs.Disk, name string) { writeFile(t, d, name, readFile(t, d, name)[:segmentHeader-1]) },
	} {
		t.Run(what, func(t *testing.T) {
			d := provenDisk(t, Options{}, true)
			damage(d, segmentName(0))
			before := dump(t, d)
			_, err := Open(d, Options{Existing: true}, nil)
			require.ErrorIs(t, err, ErrCorrupt)
			require.Equal(t, before, dump(t, d), "nothing was changed")
		})
	}
}

// What the file itself may be like: missing, damaged, of an older state of the log.
func TestProofFile(t *testing.T) {
	for what, c := range map[string]struct {
		change func(d *vfs.Disk)
		want   Proof
	}{
		"as it was": {func(*vfs.Disk) {}, Proven},
		"missing":   {func(d *vfs.Disk) { require.NoError(t, d.Remove(proofName)) }, Unproven},
		"empty":     {func(d *vfs.Disk) { writeFile(t, d, proofName, nil) }, Unproven},
		"both slots damaged": {func(d *vfs.Disk) {
			require.NoError(t, d.FlipBit(proofName, 9, 1))
			require.NoError(t, d.FlipBit(proofName, proofSlot+9, 1))
		}, Unproven},
		"one slot damaged":  {func(d *vfs.Disk) { require.NoError(t, d.FlipBit(proofName, 9, 1)) }, Proven},
		"the other damaged": {func(d *vfs.Disk) { require.NoError(t, d.FlipBit(proofName, proofSlot+9, 1)) }, Proven},
		"written to by a program that records nothing": {func(d *vfs.Disk) {
			l := mustOpen(t, d, Options{})
			mustAppend(t, l, 1, "more")
			require.NoError(t, l.Close())
		}, Unproven},
	} {
		t.Run(what, func(t *testing.T) {
			d := provenDisk(t, Options{}, true)
			c.change(d)
			require.Equal(t, c.want, mustOpen(t, d, Options{Existing: true}).Recovery().Proof)
		})
	}
}

// A log that confirms before it flushes is proven by a clean end only, and a power loss after that
// shakes nothing.
func TestCleanEndProves(t *testing.T) {
	d := provenDisk(t, Options{}, false)
	l := mustOpen(t, d, Options{})
	require.Equal(t, Unproven, l.Recovery().Proof)
	require.NoError(t, l.Prove(true))
	require.NoError(t, l.Close())
	d, _ = d.Image(vfs.PowerLoss)
	require.Equal(t, Proven, mustOpen(t, d, Options{}).Recovery().Proof)
}

// The zeros of a read buffer must not complete a truncated header.
func TestTruncatedHeaderThatEndedInZeroIsCorrupt(t *testing.T) {
	d := provenDisk(t, Options{}, true)
	b := readFile(t, d, segmentName(0))[:segmentHeader]
	b[segmentHeader-1] = 0
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	_, _, intact := decodeHeader(b)
	require.True(t, intact)
	writeFile(t, d, segmentName(0), b[:segmentHeader-1])
	_, err := Open(d, Options{Existing: true}, nil)
	require.ErrorIs(t, err, ErrCorrupt)
}
