package userlog

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestStories runs the stories in testdata. A story has its files, and what must be found:
//
//	== the name of the story
//	with columns id=order     an option
//	want lost a b             the ids of a kind or cause; the kinds that are not named are empty
//	exit 3
//	says TEXT                 in the first line, a note or the ranges
//	error TEXT
//	-- sent                   a file, up to the next one; \t is a tab
//
// Files whose names begin with sent or read are of that side, and with both of both.
func TestStories(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, story := range strings.Split(string(text), "\n== ")[1:] {
			title, story, _ := strings.Cut(story, "\n")
			t.Run(title, func(t *testing.T) { tell(t, story, 0) })
			t.Run(title+", on disk", func(t *testing.T) { tell(t, story, 1) })
		}
	}
}

func tell(t *testing.T, story string, memory int) {
	t.Chdir(t.TempDir())
	parts := strings.Split("\n"+story, "\n-- ")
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
	said := make(map[string][]string)
	for line := range strings.Lines(strings.TrimSpace(parts[0])) {
		verb, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		require.Contains(t, []string{"with", "want", "exit", "says", "error"}, verb)
		said[verb] = append(said[verb], rest)
	}
	for _, option := range said["with"] {
		set(t, &opts, option)
	}
	r, err := Check(t.Context(), opts)
	if said["error"] != nil {
		require.ErrorContains(t, err, said["error"][0])
		return
	}
	require.NoError(t, err)
	text := r.Understood + "\n" + strings.Join(r.Notes, "\n")
	for _, x := range r.Ranges {
		text += fmt.Sprintf("\n%s %s/%s %d %s..%s %s:%d %s", x.Kind, x.Group, x.Cause, x.Count, x.First, x.Last, x.File, x.Line, x.From.Format("01-02 15:04:05"))
		if x.Near != nil {
			text += " near " + x.Near.What
		}
	}
	require.ElementsMatch(t, said["want"], found(r), text)
	for _, part := range said["says"] {
		require.Contains(t, text, part)
	}
	for _, exit := range said["exit"] {
		require.Equal(t, exit, fmt.Sprint(r.Exit), text)
	}
}

func set(t *testing.T, o *Options, option string) {
	name, value, _ := strings.Cut(option, " ")
	do, ok := map[string]func(){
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
	do()
}

// found lists a result as the stories do.
func found(r *Result) (all []string) {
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
