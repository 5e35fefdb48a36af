package report

import (
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// decodeEmbeddedOps renders a page, and returns its embedded operations and its size.
func decodeEmbeddedOps(t *testing.T, d *Document, h histories.History) (c embeddedOps, size int) {
	t.Helper()
	var b strings.Builder
	require.NoError(t, HTML(&b, d, h, Figures{}))
	_, data, _ := strings.Cut(b.String(), "<script>const run = ")
	var decoded scriptData
	require.NoError(t, json.NewDecoder(strings.NewReader(data)).Decode(&decoded))
	z, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(decoded.Ops)))
	require.NoError(t, err)
	require.NoError(t, json.NewDecoder(z).Decode(&c))
	return c, b.Len()
}

func TestShortRunEmbedsAllOperations(t *testing.T) {
	c, _ := decodeEmbeddedOps(t, permittedDocument(), smallHistory())
	require.True(t, c.AllMessages)
	require.Len(t, c.Ops, 6)
	require.Equal(t, opRow{0.0, 1.0, 100_000.0, 2000.0, "ok", true, "p0 send 4 to partition 0 at n1: ok at offset 0"}, c.Ops[0])
	require.Equal(t, "p1 poll partition 0 from offset 0 at n1: ok, 1 message, offsets 0 to 0, high watermark 1", c.Ops[1][6])
	require.Equal(t, "map[4:[the final read does not have it 2 1 0 2] 5:[the final read has it 3 0 8 10 12] 6:[the final read does not have it 1 0 5]]", fmt.Sprint(c.Messages))
}

// sendHistory returns a history of n sends, one per millisecond. The i-th send has the value i.
func sendHistory(n int) histories.History {
	r, h := rand.New(rand.NewPCG(1, 2)), make(histories.History, 0, 2*n)
	for i := range int64(n) {
		op := histories.New(histories.Invoke, 0, histories.Send)
		op.Index, op.Time, op.Value = 2*i, i*1e6, i
		h = append(h, op)
		op.Index, op.Time, op.Type, op.Offset = 2*i+1, op.Time+1e5+r.Int64N(8e5), histories.OK, i
		h = append(h, op)
	}
	return h
}

func TestLongRunIsSampled(t *testing.T) {
	d := permittedDocument()
	d.Findings[0].Values, d.Findings[0].Witnesses = []int64{15_000}, []int64{2*20_000 + 1}
	d.Summary.Causes = []judge.Cause{{Values: []int64{5000}}}
	d.Upgrade()
	c, size := decodeEmbeddedOps(t, d, sendHistory(maxUnsampledOps+1000))
	require.False(t, c.AllMessages)
	require.Equal(t, maxUnsampledOps+1000, c.Total)
	require.Less(t, len(c.Ops), sampleGridWidth*sampleGridHeight+2*causeContextLines)
	require.Less(t, size, 700<<10)
	for _, value := range []string{"15000", "20000", "5000", "4999", "6000"} {
		require.Contains(t, c.Messages, value, "cited messages, witnesses and messages near the cause should be embedded")
	}
}

func TestMessageJSON(t *testing.T) {
	var b strings.Builder
	require.NoError(t, MessageJSON(&b, smallHistory(), 4))
	require.Contains(t, b.String(), `{"fate":"lost: acknowledged;`)
	require.Contains(t, b.String(), `"ops":[[0,1,100000,2000,"ok",true,"p0 send 4 `, "invocation and completion are one row")
	require.Contains(t, b.String(), `"fault",false,"fault wipe:leader n1`)
	require.Contains(t, b.String(), "- message missing")
	require.ErrorIs(t, MessageJSON(&b, smallHistory(), 99), ErrNoMessage)
}

func TestRunListFiltersAndPaginates(t *testing.T) {
	var runs []RunLine
	for i := range 450 {
		s := &judge.Summary{Verdict: []string{"valid", "invalid", "permitted"}[i%3], Seed: uint64(i)}
		if i == 448 {
			s.Causes = []judge.Cause{{Name: "never-flushed", Text: xssPayload}}
			UpgradeSummary(s)
		}
		runs = append(runs, NewRunLine(fmt.Sprint("run", i), s, ""))
	}
	for query, want := range map[string]int{
		"": runsPerPage, "page=3": 50, "page=99": 50, "page=x": runsPerPage,
		"q=valid": 150, "q=Never-Flushed+invalid": 1, "q=never-flushed+valid": 0, "q=run44": 11,
		"q=seed+7": 1, "q=Seed++7+invalid": 1, "q=seed+7+valid": 0,
	} {
		values, err := url.ParseQuery(query)
		require.NoError(t, err)
		var b strings.Builder
		require.NoError(t, RunsHTML(&b, RunList{Dir: xssPayload, Runs: runs}, values))
		require.Equal(t, want, strings.Count(b.String(), "<li "), query)
		require.NotContains(t, b.String(), "<script")
	}
}
