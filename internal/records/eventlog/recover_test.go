package eventlog

import (
	"io/fs"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRecoverNeedsAnEndedRunAndAllItsFiles(t *testing.T) {
	dir, start := t.TempDir(), time.Now()
	c := NewCollector(dir)
	c.KeepRecoverable(func() time.Time { return start })
	require.NoError(t, runProcess(t, c, "n1", "a"))
	_, err := Recover(os.DirFS(dir))
	require.ErrorIs(t, err, fs.ErrNotExist, "the run is in progress")

	c.update(func() { c.state.Owner = "elsewhere///1/" })
	r, err := Recover(os.DirFS(dir))
	require.NoError(t, err)
	require.Len(t, r.Files, 1)
	require.EqualValues(t, EndUnknown, r.End)
	require.InDelta(t, readingAt(start), r.Origin, float64(time.Millisecond))

	c.AwaitOffset()
	_, err = Recover(os.DirFS(dir))
	require.ErrorContains(t, err, "clock was not measured")

	c.SetOffset(Offset{})
	c.Started("n1")
	_, err = Recover(os.DirFS(dir))
	require.ErrorContains(t, err, "a process of n1 did not record them")
}
