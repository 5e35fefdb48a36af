package userlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestScenarios runs the scenarios in testdata. A scenario consists of expectations and input
// files:
//
//	== the name of the scenario
//	with columns id=order     an option
//	want lost a b             the ids of a kind or cause; unlisted kinds must be empty
//	exit 3                    the exit code
//	says TEXT                 expected in the summary line, a note or the ranges
//	error TEXT                expected in the error
//	asks FLAGS: RESULT        a reading in the question; all of them must be listed
//	-- sent                   a file, up to the next one; \t is a tab
//
// A file whose name begins with "sent" or "read" belongs to that side. A file named "events" is the
// incident list, and any other file belongs to both sides.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, scenario := range strings.Split(string(text), "\n== ")[1:] {
			title, scenario, _ := strings.Cut(scenario, "\n")
			t.Run(title, func(t *testing.T) { runScenario(t, scenario, 0) })
			t.Run(title+", on disk", func(t *testing.T) { runScenario(t, scenario, 1) })
		}
	}
}

func runScenario(t *testing.T, scenario string, memory int) {
	t.Chdir(t.TempDir())
	parts := strings.Split("\n"+scenario, "\n-- ")
	opts := Options{Zone: "UTC", memory: memory}
	for _, file := range parts[1:] {
		name, content, _ := strings.Cut(file, "\n")
		content = strings.TrimSuffix(strings.TrimRight(content, "\n")+"\n", "<cut>\n")
		require.NoError(t, os.WriteFile(name, []byte(strings.ReplaceAll(content, `\t`, "\t")), 0o600))
		if name == "events" {
			opts.Events = name
			continue
		}
		if !strings.HasPrefix(name, "read") {
			opts.Sent = append(opts.Sent, name)
		}
		if !strings.HasPrefix(name, "sent") {
			opts.Read = append(opts.Read, name)
		}
	}
	directives := make(map[string][]string)
	for line := range strings.Lines(strings.TrimSpace(parts[0])) {
		verb, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		require.Contains(t, []string{"with", "want", "exit", "says", "error", "asks"}, verb)
		directives[verb] = append(directives[verb], rest)
	}
	for _, option := range directives["with"] {
		applyOption(t, &opts, option)
	}
	r, err := Check(t.Context(), opts)
	readings := listReadings(t, err)
	if directives["asks"] != nil {
		require.Equal(t, directives["asks"], readings)
		return
	}
	if directives["error"] != nil {
		require.ErrorContains(t, err, directives["error"][0])
		return
	}
	require.NoError(t, err)
	text := r.Understood + "\n" + strings.Join(slices.Concat(r.Notes, r.Unknown, r.Incomplete), "\n")
	for _, x := range r.Ranges {
		text += fmt.Sprintf("\n%s %s/%s %d %s..%s %s:%d %s", x.Kind, x.Group, x.Cause, x.Count, x.First, x.Last, x.File, x.Line, x.From.Format("01-02 15:04:05"))
		if x.Near != nil {
			text += " near " + x.Near.What
		}
	}
	require.ElementsMatch(t, directives["want"], listFindings(r), text)
	for _, part := range directives["says"] {
		require.Contains(t, text, part)
	}
	for _, exit := range directives["exit"] {
		require.Equal(t, exit, fmt.Sprint(r.Exit), text)
	}
}

func applyOption(t *testing.T, o *Options, option string) {
	name, value, _ := strings.Cut(option, " ")
	apply, ok := map[string]func(){
		"columns":      func() { o.SentColumns, o.ReadColumns = value, value },
		"sent-columns": func() { o.SentColumns = value },
		"read-columns": func() { o.ReadColumns = value },
		"acked":        func() { o.Acked = strings.Split(value, ",") },
		"unacked":      func() { o.Unacked = strings.Split(value, ",") },
		"allow":        func() { o.Allow = strings.Split(value, ",") },
		"dates":        func() { o.Dates = value },
		"zone":         func() { o.Zone = value },
		"read-to-end":  func() { o.ReadToEnd = true },
	}[name]
	require.True(t, ok, option)
	apply()
}

// listFindings formats a result like the "want" lines of a scenario.
func listFindings(r *Result) (all []string) {
	lists := map[string]*List{string(ByConsumer): &r.Redelivered, string(ByProducer): &r.StoredTwice}
	for _, k := range kinds {
		lists[string(k)] = r.List(k)
	}
	for name, l := range lists {
		if l.Count > 0 {
			all = append(all, name+" "+strings.Join(l.IDs, " "))
		}
	}
	return all
}

// listReadings formats a question like the "asks" lines of a scenario. It returns nil for other
// errors. In any question, each reading's flags must give a result, and the results must differ.
func listReadings(t *testing.T, err error) (all []string) {
	question, ok := errors.AsType[*ambiguityError](err)
	if !ok {
		return nil
	}
	differ := false
	for _, a := range question.answers {
		require.NoError(t, a.err, question.Error())
		differ = differ || disagree(a.result, question.answers[0].result)
		all = append(all, addedFlags(question.given, a.options)+": "+a.result.summary())
	}
	require.True(t, differ, question.Error())
	return all
}
