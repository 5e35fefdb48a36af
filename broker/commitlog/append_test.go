package commitlog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAppendAllIsAppendOfEach(t *testing.T) {
	o := Options{SegmentBytes: 4096, neverEarly: true}
	one, all := mustOpen(t, newDisk(1), o), mustOpen(t, newDisk(2), o)
	want := mustAppend(t, one, 1, payloads(0, 300)...)
	frames := make([]Frame, len(want))
	for i, f := range want {
		frames[i] = Frame{Epoch: f.Epoch, Kind: f.Kind, Payload: f.Payload}
	}
	n, err := all.AppendAll(frames)
	require.NoError(t, err)
	require.Equal(t, len(want), n)
	require.Equal(t, want, frames)
	require.Equal(t, one.Tail(), all.Tail())
	require.Greater(t, len(all.segments), 1)
	require.Len(t, all.segments, len(one.segments))
	require.Equal(t, payloads(0, 300), readAll(t, all))

	n, err = all.AppendAll([]Frame{{Epoch: 3, Kind: 1}, {Epoch: 2, Kind: 1}})
	require.ErrorIs(t, err, ErrInvalid)
	require.Zero(t, n)
	require.Equal(t, one.Tail(), all.Tail())
}
