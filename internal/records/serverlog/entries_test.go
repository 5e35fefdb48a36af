package serverlog_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/records/serverlog"
)

func readLines(log string) []serverlog.Line {
	return slices.Collect(serverlog.Lines(strings.NewReader(log), time.Unix(0, 0)))
}

func readEntries(log string) []serverlog.Entry {
	return slices.Collect(serverlog.Entries(slices.Values(readLines(log))))
}

func TestExcerptIncludesTheException(t *testing.T) {
	log := "00:00:01 INFO started\n00:00:12.500 ERROR Unexpected error while processing data for partition orders-0\n" +
		"example.OffsetException: Unexpected offset 7, expected 9\n" + strings.Repeat("\tat example.Log.append(Log.java:1)\n", 30) +
		"Caused by: java.io.IOException: short read\n\tat example.File.read(File.java:2)\n00:00:13 INFO idle\n"
	found := serverlog.Logs{"n2": slices.Values(readLines(log))}.Unusual(serverlog.Query{
		Healthy: 5 * time.Second, From: 10 * time.Second, To: 20 * time.Second, Partitions: map[string]bool{"orders-0": true},
	})
	require.Len(t, found, 1)
	require.Equal(t, "00:00:12.500 ERROR Unexpected error while processing data for partition orders-0\n"+
		"example.OffsetException: Unexpected offset 7, expected 9\n"+strings.Repeat("at example.Log.append(Log.java:1)\n", 3)+
		"Caused by: java.io.IOException: short read\nat example.File.read(File.java:2)\n... 27 more lines", found[0].Quote())
	require.Equal(t, 33, strings.Count(readEntries(log)[1].Full(), "\n"))
}

func TestEntries(t *testing.T) {
	type entry struct {
		at   time.Duration
		text string
	}
	for name, c := range map[string]struct {
		log  string
		want []entry
	}{
		"a crash has no timestamp": {
			"00:00:01 a\npanic: boom\n\ngoroutine 1:\n00:00:02 b",
			[]entry{{time.Second, "00:00:01 a"}, {time.Second, "panic: boom\ngoroutine 1:"}, {2 * time.Second, "00:00:02 b"}},
		},
		"a frame quotes a time":    {"00:00:01,5 a\n\tsince 09:00:00", []entry{{1500 * time.Millisecond, "00:00:01,5 a\n\tsince 09:00:00"}}},
		"CRLF, zeros and Latin-1":  {"\x00\x0000:00:01 caf\xe9\r\n", []entry{{time.Second, "00:00:01 caf\uFFFD"}}},
		"another time zone":        {"05:30:02 a", []entry{{2 * time.Second, "05:30:02 a"}}},
		"a node that starts late":  {"1970-01-01T00:20:00Z a", []entry{{20 * time.Minute, "1970-01-01T00:20:00Z a"}}},
		"a record of log/slog":     {`{"time":"1970-01-01T00:00:03Z","level":"WARN","msg":"cut","isr":[1,2]}`, []entry{{3 * time.Second, "WARN cut isr=[1,2]"}}},
		"a torn record stays text": {`{"time":"1970-01-01T00:00:03Z","le`, []entry{{3 * time.Second, `{"time":"1970-01-01T00:00:03Z","le`}}},
		"a huge line": {
			"00:00:01 " + strings.Repeat("x", 3<<20) + "\n00:00:02 b",
			[]entry{{time.Second, "00:00:01 " + strings.Repeat("x", 1991) + "..."}, {2 * time.Second, "00:00:02 b"}},
		},
		"a huge entry is split": {
			"00:00:01 a" + strings.Repeat("\nx", 300),
			[]entry{{time.Second, "00:00:01 a" + strings.Repeat("\nx", 200)}, {time.Second, "x" + strings.Repeat("\nx", 99)}},
		},
		"no timestamps":           {"a\nb\n\tat c\nd", []entry{{0, "a"}, {0, "b\n\tat c"}, {0, "d"}}},
		"a record without a time": {"00:00:01 a\n" + `{"level":"warn","msg":"cut"}`, []entry{{time.Second, "00:00:01 a"}, {time.Second, "warn cut"}}},
	} {
		var got []entry
		for _, e := range readEntries(c.log) {
			got = append(got, entry{e.At, e.Full()})
		}
		require.Equal(t, c.want, got, name)
	}
}

func TestReaderDecompresses(t *testing.T) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := io.WriteString(w, "00:00:01 a\n00:00:02 b\n")
	require.NoError(t, err)
	require.NoError(t, w.Close())

	whole := serverlog.Reader{Log: bytes.NewReader(packed.Bytes())}
	require.Len(t, slices.Collect(whole.Lines), 2)
	require.NoError(t, whole.Err)
	torn := serverlog.Reader{Log: bytes.NewReader(packed.Bytes()[:packed.Len()-4])}
	require.Len(t, slices.Collect(torn.Lines), 2)
	require.ErrorIs(t, torn.Err, io.ErrUnexpectedEOF)
}

// A server logs once per second, and its clock is shifted from 2.5 s to 5.5 s.
func TestReaderUndoesClockJumps(t *testing.T) {
	start := time.Date(2020, 1, 1, 23, 59, 0, 0, time.UTC)
	for _, offset := range []time.Duration{10 * time.Minute, -10 * time.Minute, 4 * time.Second, -2 * time.Second, 200 * time.Millisecond} {
		jump := serverlog.Jump{From: 2500 * time.Millisecond, To: 5500 * time.Millisecond, Offset: offset}
		var log strings.Builder
		var want, got []time.Duration
		for at := time.Second; at < 12*time.Second; at += time.Second {
			shown := start.Add(at)
			if jump.From < at && at < jump.To {
				shown = shown.Add(offset)
			}
			log.WriteString(shown.Format("15:04:05.000 tick\n"))
			want = append(want, at)
		}
		r := serverlog.Reader{Log: strings.NewReader(log.String()), Start: start, Jumps: []serverlog.Jump{jump}}
		for line := range r.Lines {
			got = append(got, line.At)
		}
		require.Equal(t, want, got, offset)
	}
}
