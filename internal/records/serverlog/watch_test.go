package serverlog_test

import (
	"bytes"
	"compress/gzip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/records/serverlog"
)

const ms = time.Millisecond

// output is what a server writes at a time. The logs are polled every 10 ms.
type output struct {
	at   time.Duration
	text string
}

type datedEntry struct {
	at   time.Duration
	text string
}

// watchServer returns the path of a watched log. Virtual time begins at midnight.
func watchServer(t *testing.T, outputs ...output) (path string) {
	path = filepath.Join(t.TempDir(), "n1.log")
	synctest.Test(t, func(t *testing.T) {
		start, stop := time.Now(), serverlog.Watch(path)
		var written string
		for _, o := range outputs {
			time.Sleep(o.at - time.Since(start))
			written += o.text
			require.NoError(t, os.WriteFile(path, []byte(written), 0o644))
		}
		time.Sleep(time.Second)
		require.NoError(t, stop())
		require.Equal(t, written, string(readFile(t, path)))
	})
	return path
}

func readFile(t *testing.T, path string) []byte {
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	return content
}

func linesOfFile(t *testing.T, path string) []serverlog.Line {
	log, err := os.Open(path)
	require.NoError(t, err)
	defer log.Close()
	return slices.Collect(serverlog.Lines(log, time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)))
}

func entriesOfFile(t *testing.T, path string) (all []datedEntry) {
	for e := range serverlog.Entries(slices.Values(linesOfFile(t, path))) {
		all = append(all, datedEntry{e.At, e.Full()})
	}
	return all
}

func TestLinesAreDatedOnArrival(t *testing.T) {
	for name, c := range map[string]struct {
		first, second string // written at 1.003 s and 2.503 s
		want          [2]time.Duration
	}{
		"a right clock":          {"00:00:01.003 a", "00:00:02.503 b", [2]time.Duration{1003 * ms, 2503 * ms}},
		"another time zone":      {"05:45:01.003 a", "05:45:02.503 b", [2]time.Duration{1003 * ms, 2503 * ms}},
		"no timestamps":          {"a", "b", [2]time.Duration{1010 * ms, 2510 * ms}},
		"an unknown format":      {"[946684801.003] a", "[946684802.503] b", [2]time.Duration{1010 * ms, 2510 * ms}},
		"two formats":            {"00:00:01.003 a", "b", [2]time.Duration{1003 * ms, 2510 * ms}},
		"whole seconds":          {"00:00:01 a", "00:00:02 b", [2]time.Duration{1000 * ms, 2510 * ms}},
		"a clock that is behind": {"23:58:01.003 a", "23:58:02.503 b", [2]time.Duration{1010 * ms, 2510 * ms}},
		"a jump ahead":           {"00:00:01.003 a", "00:00:02.703 b", [2]time.Duration{1003 * ms, 2510 * ms}},
		"a jump back":            {"00:00:01.003 a", "00:00:02.303 b", [2]time.Duration{1003 * ms, 2510 * ms}},
		"a quoted time":          {"up for 00:00:00", "lease until 13:07:00", [2]time.Duration{1010 * ms, 2510 * ms}},
		"a late indented line":   {"a", "  b", [2]time.Duration{1010 * ms, 2510 * ms}},
	} {
		path := watchServer(t, output{1003 * ms, c.first + "\n"}, output{2503 * ms, c.second})
		require.Equal(t, []datedEntry{{c.want[0], c.first}, {c.want[1], c.second}}, entriesOfFile(t, path), name)
	}
}

func TestLinesThatArriveTogether(t *testing.T) {
	for name, c := range map[string]struct {
		outputs []output
		want    []datedEntry
	}{
		"plain lines": {
			[]output{{1003 * ms, "a\nb\n\tat c\nCaused by: d\n"}},
			[]datedEntry{{1010 * ms, "a"}, {1010 * ms, "b\n\tat c\nCaused by: d"}},
		},
		"an exception across two polls": {
			[]output{{1003 * ms, "00:00:01.003 a\nexample.Exception\n\tat"}, {1013 * ms, " b\n\tat c\n"}},
			[]datedEntry{{1003 * ms, "00:00:01.003 a\nexample.Exception\n\tat b\n\tat c"}},
		},
		"a crash": {
			[]output{{1003 * ms, "00:00:01.003 a\n"}, {5003 * ms, "panic: boom\n\ngoroutine 1:\n"}},
			[]datedEntry{{1003 * ms, "00:00:01.003 a"}, {5010 * ms, "panic: boom\ngoroutine 1:"}},
		},
		"buffered output": {
			[]output{{9003 * ms, "00:00:01 a\n00:00:04 b\n"}, {20003 * ms, "00:00:12 c\n"}},
			[]datedEntry{{1000 * ms, "00:00:01 a"}, {4000 * ms, "00:00:04 b"}, {12000 * ms, "00:00:12 c"}},
		},
		"buffered output with a wrong clock": {
			[]output{{9003 * ms, "00:02:01 a\n00:02:09 b\n"}},
			[]datedEntry{{1010 * ms, "00:02:01 a"}, {9010 * ms, "00:02:09 b"}},
		},
		"a quoted time before a timestamp": {
			[]output{{3 * ms, "00:00:00.003 a\n"}, {1003 * ms, "since 23:00:00\n00:00:01.003 b\n"}},
			[]datedEntry{{3 * ms, "00:00:00.003 a"}, {950 * ms, "since 23:00:00"}, {1003 * ms, "00:00:01.003 b"}},
		},
	} {
		require.Equal(t, c.want, entriesOfFile(t, watchServer(t, c.outputs...)), name)
	}
}

func TestArrivalTimesOfAChangedLog(t *testing.T) {
	const log = "password hunter2\nb\n"
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write([]byte(log))
	require.NoError(t, err)
	require.NoError(t, w.Close())
	for name, c := range map[string]struct {
		file, content string
		wantLast      time.Duration
	}{
		"redacted":       {"n1.log", "password *\nb\n", 2510 * ms},
		"CRLF":           {"n1.log", strings.ReplaceAll(log, "\n", "\r\n"), 2510 * ms},
		"compressed":     {"n1.log.gz", packed.String(), 2510 * ms},
		"a line removed": {"n1.log", "b\n", 0},
		"a line added":   {"n1.log", "note\n" + log, 0},
	} {
		path := watchServer(t, output{1003 * ms, "password hunter2\n"}, output{2503 * ms, "b\n"})
		path = filepath.Join(filepath.Dir(path), c.file)
		require.NoError(t, os.WriteFile(path, []byte(c.content), 0o644))
		entries := entriesOfFile(t, path)
		require.Equal(t, datedEntry{c.wantLast, "b"}, entries[len(entries)-1], name)
	}
}

func TestLinesAfterATornRecordingKeepTheLastCorrection(t *testing.T) {
	path := watchServer(t, output{1003 * ms, "00:02:01 a\n"}, output{3003 * ms, "00:02:03 b\n"})
	times := strings.TrimSuffix(path, ".log") + ".times"
	require.NoError(t, os.Truncate(times, int64(len(readFile(t, times))-len("2\nend\n"))))
	require.Equal(t, []datedEntry{{1010 * ms, "00:02:01 a"}, {3010 * ms, "00:02:03 b"}}, entriesOfFile(t, path))
}

func TestTruncatedLogIsRecordedAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "n1.log")
	synctest.Test(t, func(t *testing.T) {
		stop := serverlog.Watch(path)
		for _, content := range []string{"a\nb\n", "c\n"} {
			time.Sleep(1003 * ms)
			require.NoError(t, os.WriteFile(path, []byte(content), 0o644))
		}
		require.NoError(t, stop())
	})
	require.Equal(t, []datedEntry{{2006 * ms, "c"}}, entriesOfFile(t, path))
}

func TestLogWithoutTimestampsGivesEvidence(t *testing.T) {
	path := watchServer(t, output{1003 * ms, "WARN slow start\n"}, output{7003 * ms, "WARN deleted orders-0\n"}, output{9003 * ms, "panic: boom\n"})
	logs := serverlog.Logs{"n1": slices.Values(linesOfFile(t, path))}

	unusual := logs.Unusual(serverlog.Query{Healthy: 2 * time.Second, From: 5 * time.Second, To: 8 * time.Second})
	require.Len(t, unusual, 1)
	require.Equal(t, 7010*ms, unusual[0].At)
	require.Len(t, logs.Deletions("n1", map[string][]int32{"orders-0": {0}})[0], 1)
	before, after := logs.Find("n1", "panic: boom")
	require.Equal(t, []time.Duration{7010 * ms, 9010 * ms}, []time.Duration{before.At, after.At})
}
