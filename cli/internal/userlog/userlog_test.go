package userlog

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/unicode/norm"

	"github.com/assay-project/assay/internal/testing/trials"
)

func checkTexts(t testing.TB, opts Options, sent, read string) (*Result, error) {
	dir := t.TempDir()
	opts.Sent, opts.Read = []string{filepath.Join(dir, "sent")}, []string{filepath.Join(dir, "read")}
	require.NoError(t, os.WriteFile(opts.Sent[0], []byte(sent), 0o600))
	require.NoError(t, os.WriteFile(opts.Read[0], []byte(read), 0o600))
	return Check(t.Context(), opts)
}

// A simulated broker loses, duplicates and reorders messages at random. Check finds exactly those
// anomalies, with and without offsets in the producer log, and whether it sorts in memory or on
// disk.
func TestSimulatedBrokerAnomaliesAreFound(t *testing.T) {
	for seed := range uint64(24) {
		b := simulateBroker(rand.New(rand.NewPCG(seed, 0)), seed&1 == 0, seed&2 == 0)
		var opts Options
		if seed&4 == 0 {
			opts.memory = 10_000
		}
		r, err := checkTexts(t, opts, b.sent.String(), b.read.String())
		require.NoError(t, err)
		for name, list := range map[string]*List{
			"lost": &r.Lost, "redelivered": &r.Redelivered, "twice": &r.StoredTwice, "late": &r.Reordered, "unexpected": &r.Unexpected,
			"doubt": &r.InDoubt, "recovered": &r.Recovered, "tail": &r.NotReadYet,
		} {
			require.NotEmpty(t, b.injected[name], "seed %d tests no %s", seed, name)
			require.ElementsMatch(t, b.injected[name], list.IDs, "seed %d: %s", seed, name)
			require.EqualValues(t, len(list.IDs), list.Count)
		}
		inRanges := int64(0)
		for _, x := range r.Ranges {
			if x.Kind == Lost {
				inRanges += x.Count
			}
		}
		require.Equal(t, r.Lost.Count, inRanges)
	}
}

type brokerLogs struct {
	sent, read strings.Builder
	injected   map[string][]string
}

func simulateBroker(r *rand.Rand, offsets, asJSON bool) *brokerLogs {
	const messages, faultFreeTail, tail, partitions = 3000, 60, 9, 3
	b := &brokerLogs{injected: make(map[string][]string)}
	b.sent.WriteString("id,status,partition,offset\n")
	line := `{"id":%q,"partition":%d,"offset":%d}` + "\n"
	if !asJSON {
		line = "%s\t%d\t%d\n"
		b.read.WriteString("id\tpartition\toffset\n")
	}
	var endOffsets [partitions]int
	var delayed [partitions]string
	for i := range messages {
		id, p, status, anomaly := fmt.Sprint("m-", i), i%partitions, "ok", ""
		store := func(id string) string { endOffsets[p]++; return fmt.Sprintf(line, id, p, endOffsets[p]-1) }
		all := []string{"lost", "redelivered", "twice", "late", "unexpected", "doubt", "recovered"}
		if i >= messages-tail {
			anomaly = "tail"
		} else if i < messages-faultFreeTail && delayed[p] == "" && r.IntN(10) == 0 {
			anomaly = all[r.IntN(len(all))]
		}
		offset := fmt.Sprint(endOffsets[p])
		read := store(id)
		switch anomaly {
		case "lost", "tail":
			read = ""
		case "redelivered":
			read += read
		case "twice":
			read += store(id)
		case "unexpected":
			id2 := "x" + id
			read, b.injected[anomaly], anomaly = read+store(id2), append(b.injected[anomaly], id2), ""
		case "doubt":
			read, status, offset = "", "timeout", ""
		case "recovered":
			status, offset = "timeout", ""
		}
		b.injected[anomaly] = append(b.injected[anomaly], id)
		if !offsets {
			offset = ""
		}
		fmt.Fprintf(&b.sent, "%s,%s,%d,%s\n", id, status, p, offset)
		if anomaly == "late" {
			delayed[p] = read
		} else {
			b.read.WriteString(read + delayed[p])
			delayed[p] = ""
		}
	}
	return b
}

// A correct broker never gets an invalid verdict, however far its consumers lag and whichever
// columns the logs have. Producers retry sends that timed out but were stored.
func TestLaggingConsumersCauseNoAnomaly(t *testing.T) {
	trials.Integration(t, "long sweep")
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		var logs [3][]string
		var sent, read strings.Builder
		formatRow := func(cells ...any) string { // the same columns in each line of a file
			return fmt.Sprintln([][]any{cells, cells[:4], {cells[0], cells[1], cells[2], cells[3], cells[5]}}[seed%3]...)
		}
		sent.WriteString(formatRow("id", "status", "producer", "key", "time", "partition", "offset"))
		var retries []func()
		for i := range 60 {
			key, producer := r.IntN(6), fmt.Sprint("p", r.IntN(2))
			p := key % 3
			offset := len(logs[p])
			logs[p] = append(logs[p], fmt.Sprintf("m%d %d %d", i, p, offset))
			logResponse := func(status string, offset int) {
				sent.WriteString(formatRow(fmt.Sprint("m", i), status, producer, key, 1773496800+sent.Len(), p, offset))
			}
			if r.IntN(8) > 0 {
				logResponse("ok", offset)
			} else {
				logResponse("timeout", -1)
				retries = append(retries, func() { logResponse("ok", offset) }) // the broker deduplicates the retry
			}
			if len(retries) > 0 && r.IntN(4) == 0 {
				retries[0]()
				retries = retries[1:]
			}
		}
		read.WriteString("id partition offset group\n")
		for _, group := range []string{"a", "b"} {
			for _, log := range logs {
				for _, line := range log[:1+r.IntN(len(log))] {
					fmt.Fprintln(&read, line, group)
				}
			}
		}
		res, err := checkTexts(t, Options{}, sent.String(), read.String())
		require.NoError(t, err)
		require.NotEqual(t, "invalid", res.Verdict, "%v\n%s\n%s\n%s", listFindings(res), res.Understood, &sent, &read)
		require.Equal(t, int64(60), res.Sent)
	}
}

// The end of the buffer may fall on any byte of a row.
func TestRowsSpanningBufferBoundary(t *testing.T) {
	trials.Integration(t, "long sweep")
	const buffer = 256 << 10
	for _, c := range []struct{ head, rows string }{
		{`{"id":"a","note":"%s"}` + "\n", `{"id":"b","note":"x\"y", "n":12}` + "\r\n[12:00] WARN\n" + `{"id":"c"}` + "\n"},
		{"id,note\na,%s\n", "b,\"x\ny\"\r\nc,z"},
	} {
		for shift := range len(c.rows) {
			sent := fmt.Sprintf(c.head, strings.Repeat("x", buffer-len(c.head)+2-shift)) + c.rows
			r, err := checkTexts(t, Options{}, sent, "a\nc\n")
			require.NoError(t, err, shift)
			require.Equal(t, []string{"lost b"}, listFindings(r), shift)
		}
	}
}

func TestEncodings(t *testing.T) {
	const sent, read = "id,status\nä-1,ok\nä-2,ok\nä-3,ok\n", "id\nä-1\nä-3\n"
	must := func(s string, err error) string { require.NoError(t, err); return s }
	var compressed bytes.Buffer
	for _, part := range []string{sent[:15], sent[15:]} { // like the output of `cat a.gz b.gz`
		w := gzip.NewWriter(&compressed)
		w.Write([]byte(part))
		require.NoError(t, w.Close())
	}
	z, err := zstd.NewWriter(nil)
	require.NoError(t, err)
	for name, text := range map[string]string{
		"BOM": "\ufeff" + sent, "CRLF": strings.ReplaceAll(sent, "\n", "\r\n"), "CR": strings.ReplaceAll(sent, "\n", "\r"), "NFD": norm.NFD.String(sent),
		"UTF-16": must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(sent)),
		"gzip":   compressed.String(), "zstd": string(z.EncodeAll([]byte(sent), nil)), "no line end": strings.TrimSpace(sent),
	} {
		r, err := checkTexts(t, Options{}, text, read)
		require.NoError(t, err, name)
		require.Equal(t, []string{"lost ä-2"}, listFindings(r), name)
	}
	for text, want := range map[string]string{
		compressed.String()[:compressed.Len()-12]: "unexpected EOF", "PK\x03\x04....": "save it as CSV", strings.Repeat("\x00\x00\x00\x07", 50): "not text",
		"": "contains no messages", "id\n" + strings.Repeat("x", 17<<20): "line 2 is longer than 16 MiB",
	} {
		_, err := checkTexts(t, Options{}, text, read)
		require.ErrorContains(t, err, want)
	}
}

// A failed send is detected even if the error column first appears after the sample.
func TestErrorColumnAfterSample(t *testing.T) {
	var sent, read strings.Builder
	for i := range 30_000 {
		if i == 25_000 {
			fmt.Fprintf(&sent, `{"id":%d,"error":"timed out"}`+"\n", i)
			continue
		}
		fmt.Fprintf(&sent, `{"id":%d,"pad":"%s"}`+"\n", i, strings.Repeat("x", i%7))
		fmt.Fprintln(&read, i)
	}
	r, err := checkTexts(t, Options{}, sent.String(), read.String())
	require.NoError(t, err)
	require.Equal(t, []string{"in_doubt 25000"}, listFindings(r))
}

func TestLongIDsAreHashed(t *testing.T) {
	long := strings.Repeat("payload ", 20_000)
	r, err := checkTexts(t, Options{}, "value\n"+long+"1\n"+long+"2\n"+long+"3\n", "value\n"+long+"1\n"+long+"3\n")
	require.NoError(t, err)
	require.Len(t, r.Lost.IDs, 1)
	require.Regexp(t, `^(payload ){5}\.\.\.#[0-9a-f]{24}$`, r.Lost.IDs[0])
}

func TestListsAreBounded(t *testing.T) {
	var sent, read strings.Builder
	for i := range 2*MaxIDs + 3 {
		fmt.Fprintln(&sent, i)
		if i%2 == 0 {
			fmt.Fprintln(&read, i)
		}
	}
	r, err := checkTexts(t, Options{}, sent.String(), read.String())
	require.NoError(t, err)
	require.Equal(t, []any{int64(MaxIDs + 1), true, MaxIDs, MaxRanges}, []any{r.Lost.Count, r.Lost.Truncated, len(r.Lost.IDs), len(r.Ranges)})
}

// Interleaved partitions that the logs do not name are not reported as reordering.
func TestHiddenPartitions(t *testing.T) {
	var sent, read []string
	for i := range 300 {
		sent, read = append(sent, fmt.Sprint(i)), append(read, fmt.Sprint(i/30*30+i%10*3+i%30/10))
	}
	r, err := checkTexts(t, Options{}, strings.Join(sent, "\n"), strings.Join(read, "\n"))
	require.NoError(t, err)
	require.Empty(t, listFindings(r))
	require.Equal(t, "unknown", r.Verdict)
	require.Contains(t, r.Unknown[0], "Ordering was not checked")

	// The consumer has not reached the last batch of one partition, and an early message is lost.
	r, err = checkTexts(t, Options{}, strings.Join(sent, "\n"), strings.Join(read[1:len(read)-10], "\n"))
	require.NoError(t, err)
	require.Equal(t, []any{[]string{"0"}, int64(10)}, []any{r.Lost.IDs, r.NotReadYet.Count})
}

func TestCheckStopsWhenCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	path := filepath.Join(t.TempDir(), "read")
	require.NoError(t, os.WriteFile(path, []byte("1\n"), 0o600))
	_, err := Check(ctx, Options{Sent: []string{Stdin}, Read: []string{path}, Stdin: strings.NewReader("1\n")})
	require.ErrorIs(t, err, context.Canceled)
}

// Check never panics, and each list's count equals the number of its ids.
func FuzzCheck(f *testing.F) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(f, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(f, err)
		for scenario := range strings.SplitSeq(strings.ReplaceAll(string(text), `\t`, "\t"), "\n== ") {
			_, both, _ := strings.Cut(scenario, "-- sent\n")
			sent, read, _ := strings.Cut(both, "-- read\n")
			f.Add(sent, read)
		}
	}
	f.Fuzz(func(t *testing.T, sent, read string) {
		if r, err := checkTexts(t, Options{}, sent, read); err == nil {
			for _, k := range kinds {
				require.Len(t, r.List(k).IDs, int(r.List(k).Count))
			}
		}
	})
}
