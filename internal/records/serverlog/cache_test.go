package serverlog

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyACompletePassOverASmallLogIsCached(t *testing.T) {
	for count, wantPasses := range map[int]int{3: 2, chunkLines + 1: 2, maxCachedBytes / maxSharedLine: 4} {
		lines, passes := slices.Repeat([]Line{{Text: strings.Repeat("x", maxSharedLine)}}, count), 0
		log := cached(func(yield func(Line) bool) {
			passes++
			slices.Values(lines)(yield)
		})
		for range log {
			break
		}
		for range 3 {
			require.Len(t, slices.Collect(log), len(lines))
		}
		require.Equal(t, wantPasses, passes)
	}
}

// derivedValues is a Run.
type derivedValues map[any]any

func (d derivedValues) Derived(key any, build func() any) any {
	if d[key] == nil {
		d[key] = build()
	}
	return d[key]
}

var logStart = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func TestReadersOfARunShareALog(t *testing.T) {
	files := fstest.MapFS{"nodes/n1.log": {Data: []byte("12:00:01 INFO started\n")}}
	nodes, err := fs.Sub(files, "nodes")
	require.NoError(t, err)
	run := make(derivedValues)
	first := Open(run, files, "nodes/n1.log", logStart, nil)
	require.Same(t, first, Open(run, nodes, "n1.log", logStart, nil))
	require.NotSame(t, first, Open(run, nodes, "n1.log", logStart, []Jump{{To: time.Hour, Offset: time.Second}}))

	require.Len(t, slices.Collect(first.Lines), 1)
	files["nodes/n1.log"].Data = []byte("12:00:01 INFO started\n12:00:02 INFO stopped\n")
	require.Len(t, slices.Collect(Open(run, nodes, "n1.log", logStart, nil).Lines), 2, "the log has grown")
}

func TestLinesThatShareAClassKeepTheirNumbers(t *testing.T) {
	const format = "12:00:0%d WARN truncating log-%[1]d and topic=other queueId=%[1]d to offset 4%[1]d"
	lines := slices.Collect(cached(slices.Values([]Line{{Text: fmt.Sprintf(format, 1)}, {Text: fmt.Sprintf(format, 2)}})))
	require.Same(t, lines[0].class, lines[1].class)
	require.Equal(t, []string{"log-2", "other-2"}, slices.Collect(Entry{Line: lines[1]}.Names))
	require.True(t, lines[1].NamesOffset(42))
	require.False(t, lines[1].NamesOffset(41))
}

// BenchmarkFailedRun reads a log, and searches it as for a run with five incidents.
func BenchmarkFailedRun(b *testing.B) {
	var log []byte
	for i := range 50_000 {
		at := logStart.Add(time.Duration(i) * time.Millisecond).Format(time.RFC3339Nano)
		log = fmt.Appendf(log, "%s WARN cannot reach the metrics collector, will retry: attempt %d failed\n", at, i)
		log = fmt.Appendf(log, "%s INFO [UnifiedLog partition=log-%d] Truncating to offset %d\n", at, i%4, i)
	}
	files := fstest.MapFS{"n1.log": {Data: log}}
	query := Query{From: 20 * time.Second, To: 30 * time.Second, Nodes: []string{"n1"}, Partitions: map[string]bool{"log-0": true, "log-1": false}}
	b.SetBytes(int64(len(log)))
	for b.Loop() {
		logs := Logs{"n1": Open(make(derivedValues), files, "n1.log", logStart, nil).Lines}
		require.Empty(b, logs.Deletions("n1", map[string][]int32{"log-0": {0}}))
		for range 5 {
			require.Len(b, logs.Unusual(query), 2)
		}
	}
}
