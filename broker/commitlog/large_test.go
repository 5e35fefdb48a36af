package commitlog

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

// mixed returns payloads of random bytes, on both sides of largePayload.
func mixed() (all []string) {
	random := rand.NewChaCha8([32]byte{})
	for _, size := range []int{100_000, 5, 0, largePayload, largePayload - 1, largePayload - bodyHeader - runLength, 300_000, 70_000, 9000, 40_000} {
		p := make([]byte, size)
		_, _ = random.Read(p) // never fails
		all = append(all, string(p))
	}
	return all
}

// Large payloads are written from where they are, and read to where they belong. The log must be
// the same however they came, and on every kind of file.
func TestLargePayloadsInPieces(t *testing.T) {
	want := mixed()
	whole := mustOpen(t, newDisk(1), Options{})
	mustAppend(t, whole, 1, want...)
	for _, cut := range []int{0, 28, 50_000} {
		dir, err := vfs.OS(t.TempDir())
		require.NoError(t, err)
		for _, fsys := range []vfs.FS{dir, newDisk(2)} {
			var frames []Frame
			for _, p := range want {
				at := min(cut, len(p))
				frames = append(frames, Frame{Epoch: 1, Kind: 1, Payload: []byte(p[:at]), Rest: []byte(p[at:])})
			}
			l := mustOpen(t, fsys, Options{SegmentBytes: 600_000, neverEarly: true})
			_, err := l.AppendAll(frames)
			require.NoError(t, err)
			require.NoError(t, l.Close())
			l, got := contents(t, fsys, Options{})
			require.True(t, slices.Equal(want, got), "cut at %d", cut)
			require.Equal(t, whole.Tail(), l.Tail())

			follower := mustOpen(t, newDisk(3), Options{})
			for raw := []byte(nil); follower.End() < l.End(); {
				raw, _, err = l.ReadRawIn(raw, follower.End(), l.End(), 10*cut)
				require.NoError(t, err)
				n, err := follower.AppendRaw(raw, nil)
				require.NoError(t, err)
				require.True(t, n == 1 || n > 1 && len(raw) <= 10*cut, "%d frames in %d bytes", n, len(raw))
			}
			require.True(t, slices.Equal(want, readAll(t, follower)))
			require.NoError(t, l.Close())
		}
	}
	_, err := mustOpen(t, newDisk(1), Options{MaxPayload: 3}).AppendAll([]Frame{{Kind: 1, Payload: []byte("ab"), Rest: []byte("cd")}})
	require.ErrorIs(t, err, ErrInvalid)
}

// A large frame is in the run before it is checked. If it is damaged, the run must end before it.
func TestDamagedLargeFrameIsInNoRun(t *testing.T) {
	disk := newDisk(1)
	l := mustOpen(t, disk, Options{})
	frames := mustAppend(t, l, 1, mixed()...)
	bad, seg := frames[7], l.segments[0]
	good, _, err := l.ReadRaw(0, bad.Position, 1<<20)
	require.NoError(t, err)
	places := []int64{bad.Position + 20_000, bad.End - 1}
	for i := range int64(frameOverhead + 1) {
		places = append(places, bad.Position+i)
	}
	for _, at := range places {
		require.NoError(t, disk.FlipBit(seg.name, seg.offset(at), 1))
		raw, next, err := l.ReadRaw(0, l.End(), 1<<20)
		require.NoError(t, err)
		require.True(t, next == bad.Position && bytes.Equal(good, raw), "byte %d", at-bad.Position)
		_, _, err = l.ReadRaw(next, l.End(), 1<<20)
		require.ErrorIs(t, err, ErrCorrupt, "byte %d", at-bad.Position)
		require.NoError(t, disk.FlipBit(seg.name, seg.offset(at), 1))
	}
}
