package commitlog

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReaderSeesChangesOfTheLog(t *testing.T) {
	l := mustOpen(t, newDisk(1), Options{SegmentBytes: 4096})
	frames := mustAppend(t, l, 1, payloads(0, 300)...)
	r := l.Reader(0)
	defer r.Close()
	reads := func(want Frame) {
		t.Helper()
		got, err := r.Frame(want.Position)
		require.NoError(t, err)
		require.Equal(t, string(want.Payload), string(got.Payload))
	}
	fails := func(position int64, want error) {
		t.Helper()
		_, err := r.Frame(position)
		require.ErrorIs(t, err, want)
	}
	for _, i := range []int{0, 1, 299, 150, 298, 297} {
		reads(frames[i])
	}
	fails(frames[299].Position+1, ErrPosition)
	reads(mustAppend(t, l, 1, "appended")[0])

	reads(frames[297])
	require.NoError(t, l.Truncate(frames[298].Position))
	fails(frames[298].Position, ErrPosition)
	reads(mustAppend(t, l, 2, "instead")[0])

	reads(frames[0])
	mustFlush(t, l)
	require.NoError(t, l.TrimHead(l.Trimmable(func(c Closed) bool { return c.End > frames[150].End }), bytes.NewReader(nil)))
	fails(frames[1].Position, ErrPosition)

	reads(frames[296])
	require.NoError(t, l.Close())
	fails(frames[297].Position, ErrClosed)
}
