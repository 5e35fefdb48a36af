package eventlog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func addLine(w *Writer, line string) {
	w.Add(func(b []byte, _ int64) []byte { return append(append(b, line...), '\n') })
}

// runProcess records lines as one process of a node would, and returns why it abandoned its file.
func runProcess(t *testing.T, c *Collector, node string, lines ...string) (abandoned error) {
	t.Helper()
	w, err := NewWriter(c.Dir(node), func(err error) { abandoned = err })
	require.NoError(t, err)
	c.Started(node)
	for _, line := range lines {
		addLine(w, line)
	}
	w.Close()
	return abandoned
}

func TestConcurrentEventsAreWrittenInTimeOrder(t *testing.T) {
	dir := t.TempDir()
	w, err := NewWriter(dir, func(err error) { t.Error(err) })
	require.NoError(t, err)
	defer w.Close()
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 500 {
				w.Add(func(b []byte, now int64) []byte { return fmt.Appendf(b, "%020d\n", now) })
			}
		})
	}
	wg.Wait()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	var text []byte
	require.Eventually(t, func() bool {
		text, _ = os.ReadFile(filepath.Join(dir, entries[0].Name()))
		return bytes.Count(text, []byte("\n")) == 2000
	}, time.Minute, time.Millisecond, "a killed process never calls Close")
	require.True(t, slices.IsSorted(strings.Fields(string(text))))
}

// A disk that hangs blocks nobody, and the events after the first dropped one are dropped too.
func TestHangingDiskLeavesAPrefix(t *testing.T) {
	disk, file := io.Pipe()
	var abandoned error
	w := startWriter(file, maxDirBytes, func(err error) { abandoned = err })
	const lineBytes = 1 << 20
	for i := range 3 * maxPendingBytes / lineBytes {
		addLine(w, fmt.Sprint(i)+strings.Repeat(" ", lineBytes))
	}
	addLine(w, "short")
	text, err := io.ReadAll(disk)
	require.NoError(t, err)
	w.Close()
	require.ErrorIs(t, abandoned, errBacklog)
	require.NotEmpty(t, text)
	require.LessOrEqual(t, len(text), 2*maxPendingBytes)
	for i, line := range strings.Fields(string(text)) {
		require.Equal(t, fmt.Sprint(i), line)
	}
}

func TestWriteErrorStopsTheRecording(t *testing.T) {
	disk, file := io.Pipe()
	full := errors.New("no space left")
	disk.CloseWithError(full)
	abandoned := make(chan error, 1)
	w := startWriter(file, maxDirBytes, func(err error) { abandoned <- err })
	addLine(w, "a")
	require.ErrorIs(t, <-abandoned, full)
	w.Add(func(b []byte, _ int64) []byte {
		t.Error("an event was accepted after a lost one")
		return b
	})
	w.Close()
}

func TestLimitCoversAllProcessesOfANode(t *testing.T) {
	c := NewCollector(t.TempDir())
	require.NoError(t, runProcess(t, c, "n1"))
	r, err := c.Finish(time.Now())
	require.NoError(t, err)
	require.NoError(t, os.Truncate(c.Dir(r.Files[0][0]), maxDirBytes-4))
	require.NoError(t, runProcess(t, c, "n1", "a"))
	require.ErrorIs(t, runProcess(t, c, "n1", "b", "c"), errDirFull)
	_, err = c.Finish(time.Now())
	require.ErrorContains(t, err, "n1 reached its limit of 256 MiB")
}

func TestCollectorListsFilesByNodeAndAge(t *testing.T) {
	c := NewCollector(t.TempDir())
	require.NoError(t, runProcess(t, c, "n1", "of a failed start"))
	c.Reset()
	for _, process := range [][2]string{{"n2", "c"}, {"n1", "a"}, {"n1", "b"}} {
		require.NoError(t, runProcess(t, c, process[0], process[1]))
	}
	r, err := c.Finish(time.Now())
	require.NoError(t, err)
	got := make([]string, len(r.Files))
	for i, files := range r.Files {
		for _, path := range files {
			text, err := fs.ReadFile(r.FS, path)
			require.NoError(t, err)
			got[i] += string(text)
		}
	}
	require.Equal(t, []string{"a\nb\n", "c\n"}, got)
	require.Zero(t, r.ClockError)

	c.Started("n2")
	_, err = c.Finish(time.Now())
	require.ErrorContains(t, err, "a process of n2 did not record them")
}

func TestOriginIsOnTheNodesClock(t *testing.T) {
	for _, ahead := range []int64{0, int64(time.Hour), -int64(time.Hour)} {
		readRemote := func() (int64, error) { return Now() + ahead, nil }
		offset, err := MeasureOffset(readRemote)
		require.NoError(t, err)
		require.True(t, offset.Overlaps(Offset{Min: ahead, Max: ahead}), "%+v", offset)

		c := NewCollector(t.TempDir())
		require.NoError(t, runProcess(t, c, "n1"))
		c.SetOffset(offset.Union(offset.Widen(time.Second)))
		start := time.Now()
		before := time.Since(start)
		event, _ := readRemote()
		after := time.Since(start)
		r, err := c.Finish(start)
		require.NoError(t, err)
		require.GreaterOrEqual(t, r.ClockError, int64(time.Second))
		require.GreaterOrEqual(t, event-r.Origin, int64(before)-r.ClockError)
		require.LessOrEqual(t, event-r.Origin, int64(after)+r.ClockError)
		require.LessOrEqual(t, event, r.End+r.ClockError)
	}
}
