package view

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/records/serverlog"
	"github.com/assay-project/assay/report"
)

// lossRecording returns a run that loses m-7. Its log grows by one chunk every 10 ms, from 10 ms on.
func lossRecording(t *testing.T, chunks ...string) *Recording {
	var log []byte
	var marks serverlog.Marks
	for i, chunk := range chunks {
		log = append(log, chunk...)
		marks = marks.With(serverlog.Mark{AtMS: int64(10 * (i + 1)), Size: int64(len(log))})
	}
	encoded, err := json.Marshal(map[string]serverlog.Marks{"service-0": marks})
	require.NoError(t, err)
	return &Recording{
		Result: &Result{
			Outcome: judge.Outcome{Verdict: "invalid", Exit: judge.ExitInvalid}, Inputs: 20, WallMS: 9000, Events: []Event{{30, "killed"}},
			Rounds: []Round{{Name: "crash", Inputs: 10, DurationMS: 8000}, {Name: "outage", Inputs: 10, StartMS: 8500}},
			Anomalies: []Anomaly{
				{Class: Lost, Count: 2, Round: "crash", Cause: "early", Example: "m-7", Story: "first story"},
				{Class: Lost, Count: 3, Round: "outage", Cause: "early", Story: "second story"},
				{Class: Reordered, Count: 1, Round: "outage", Cause: "pool", Story: "third story"},
			},
			Untested: []Gap{{"a database", "--break"}},
		},
		Messages: []Message{{ID: "m-7", Events: []Event{{15, "fetched"}, {5000, "committed"}}}},
		Files:    fstest.MapFS{"nodes/service-0.log": {Data: log}}, LogMarks: encoded,
	}
}

func renderService(t *testing.T, r *Recording) (plain, page, junit string) {
	var out [3]strings.Builder
	require.NoError(t, r.Result.Text(&out[0], report.Terminal{}))
	require.NoError(t, r.HTML(t.Context(), &out[1]))
	require.NoError(t, r.Result.JUnit(&out[2]))
	return out[0].String(), out[1].String(), out[2].String()
}

func TestRoundThatAppliesMustFire(t *testing.T) {
	fired := Round{Name: "sigterm", Status: RoundFired}
	for _, c := range []struct {
		rounds []Round
		want   string // the start of the verdict line, and empty for a pass
	}{
		{[]Round{fired, {Name: "pause", Status: RoundNotApplicable}, {Name: "early", Status: RoundAvoided}}, ""},
		{[]Round{{Name: "sigterm", Status: RoundNotFired}, fired}, ""},
		{[]Round{fired, {Name: "rebalance", Status: RoundNotFired, Detail: "no member"}}, "round rebalance never fired: no member"},
		{[]Round{fired, {Name: "pause", Status: RoundNotRun}}, "round pause never fired: not run"},
		{[]Round{{Name: "pause", Status: RoundNotApplicable}}, "no fault fired"},
	} {
		r := Result{Outcome: judge.NewOutcome(), Rounds: append([]Round{{Name: "baseline", Status: RoundBaseline}}, c.rounds...)}
		r.RequireRounds()
		var junit strings.Builder
		require.NoError(t, r.JUnit(&junit))
		require.LessOrEqual(t, strings.Count(junit.String(), `name="sigterm"`), 1)
		require.Equal(t, c.want == "", strings.Contains(junit.String(), `errors="0"`), junit.String())
		if c.want == "" {
			require.Equal(t, judge.ExitValid, r.Exit)
			continue
		}
		require.Equal(t, judge.ExitUnknown, r.Exit)
		require.Equal(t, c.want, r.headline())
	}
}

func TestServiceWindowIsInTimeOrder(t *testing.T) {
	r := lossRecording(t, "one\nsp", "lit\nERROR <script>\xff\a\n\tat frame\n", "last words")
	texts := func(fromMS, toMS int64) (all []string) {
		w, err := r.Window(t.Context(), report.WindowQuery{FromMS: fromMS, ToMS: toMS})
		require.NoError(t, err)
		require.Len(t, w.Notes, 1)
		for _, e := range w.Entries {
			all = append(all, strings.TrimPrefix(e.Text, "service-0: "))
		}
		return all
	}
	require.Equal(t, []string{"one", "split", "m-7: fetched"}, texts(10, 19))
	require.Equal(t, []string{"ERROR <script>\uFFFD\n    at frame", "last words", "killed"}, texts(20, 30))
	require.Empty(t, texts(40, 50))
	_, page, _ := renderService(t, r)
	require.Contains(t, page, "ERROR &lt;script&gt;")
}

func TestServiceIncidentKeepsTheRelevantLinesOfAHugeLog(t *testing.T) {
	chunks := make([]string, 800)
	for i := range chunks {
		chunks[i] = fmt.Sprintf("at %d ms, m-70%s\n", 10*(i+1), strings.Repeat("\x00", 8<<10))
	}
	chunks[300] = "skipping m-7\n"
	r := lossRecording(t, chunks...)
	in, err := r.Incident(t.Context(), &r.Result.Anomalies[0], report.WindowQuery{ToMS: 8000, Limit: 8})
	require.NoError(t, err)
	require.Len(t, in.Entries, 8)
	for _, want := range []string{"skipping m-7", "at 4990 ms", "at 5010 ms", "m-7: committed", "only 4 MiB"} {
		require.Contains(t, fmt.Sprint(in.Window), want)
	}
}

func TestServiceWindowExplainsAnAbsentLog(t *testing.T) {
	for marks, want := range map[string]string{
		``: "did not record", `{"service-0":"1:-1"}`: "bad log mark", `{"../x":"1:1"}`: "is missing", `{"service-0":"1:99"}`: "to its end",
	} {
		r := lossRecording(t, "line\n")
		r.LogMarks = []byte(marks)
		_, page, _ := renderService(t, r)
		require.Contains(t, page, want)
		require.Contains(t, page, "m-7: committed")
	}
}

func TestServiceFoldsFindings(t *testing.T) {
	plain, page, junit := renderService(t, lossRecording(t))
	for _, out := range []string{plain, page} {
		for _, want := range []string{"20 inputs: 5 lost, 1 reordered", "3 lost, 1 reordered", "Also in round outage (3 lost).", "third story"} {
			require.Contains(t, out, want)
		}
		require.NotContains(t, out, "second story")
		require.NotContains(t, out, "Not tested")
	}
	require.Equal(t, 2, strings.Count(page, "plot bins fail"))
	require.Regexp(t, "second story.*third story", junit)
}

func TestServiceShowsErrorsAndGapsInEveryFormat(t *testing.T) {
	for want, change := range map[string]func(*Result){
		"a database: --break":                  func(s *Result) { s.Exit, s.Anomalies = judge.ExitValid, nil },
		"disk full":                            func(s *Result) { s.Error = "disk full" },
		"No heal. The test also found: 5 lost": func(s *Result) { s.Exit, s.HealError = judge.ExitError, "No heal." },
	} {
		r := lossRecording(t)
		change(r.Result)
		plain, page, junit := renderService(t, r)
		for _, out := range []string{plain, page, junit} {
			require.Contains(t, out, want)
		}
	}
}

func TestServiceIncidentKeepsTheOrderWithinAnInstant(t *testing.T) {
	r := lossRecording(t)
	r.Messages[0].Events = []Event{{15, "sent"}, {15, "fetched"}, {15, "committed"}}
	_, page, _ := renderService(t, r)
	require.Regexp(t, "m-7: sent.*m-7: fetched.*m-7: committed", page)
}
