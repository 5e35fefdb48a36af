package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// showJSON runs `assay show --json`, and decodes its output.
func showJSON(t *testing.T, args ...string) (view report.IncidentView) {
	t.Helper()
	r := runCLI(t, append([]string{"show", "--json"}, args...)...)
	require.Zero(t, r.code, r.stderr)
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &view), r.stdout)
	return view
}

// showText runs `assay show`, and returns its output without line breaks.
func showText(t *testing.T, args ...string) string {
	t.Helper()
	r := runCLI(t, append([]string{"show"}, args...)...)
	require.Zero(t, r.code, r.stderr)
	return strings.Join(strings.Fields(r.stdout), " ")
}

func TestShowTwoFailovers(t *testing.T) {
	store := t.TempDir()
	s := runJSON(t, "--mode", "isr", "--set", "acks=1", "--nemesis", "partition:leader/alone", "--time", "20s", "--rate", "40",
		"--seed", "1", "--store", store)

	t.Run("a window has every kind of entry", func(t *testing.T) {
		fault := s.Faults[0]
		period := []string{"--from", fmt.Sprint(fault.AtMS-100, "ms"), "--to", fmt.Sprint(fault.HealedMS, "ms")}
		w := showJSON(t, append(period, "--store", store, "--limit", "100000")...)
		require.Empty(t, w.Notes)
		var kinds []string
		for i, e := range w.Entries {
			kinds = append(kinds, e.Kind)
			require.GreaterOrEqual(t, e.AtMS, w.Entries[max(0, i-1)].AtMS)
		}
		require.Equal(t, []string{"event", "fault", "leader", "log", "op"}, slices.Compact(slices.Sorted(slices.Values(kinds))))

		filtered := showJSON(t, append(period, s.Run, "--node", fault.Nodes[0], "--partition", "1", "--text", "SEND")...)
		require.NotEmpty(t, filtered.Entries)
		for _, e := range filtered.Entries {
			require.Regexp(t, `send .* to partition 1 `, e.Text)
			require.Subset(t, fault.Nodes, e.Nodes)
		}
		require.Regexp(t, `The list is limited to 5 entries\. It omits .* raise --limit`, showText(t, append(period, s.Run, "--limit", "5")...))
	})

	t.Run("bad flags", func(t *testing.T) {
		for args, want := range map[string]string{
			"--from 3s --to 2s":       "--to 2s is before --from 3s",
			"--from -1s":              "bad time -1s",
			"--from 12":               "--from",
			"--limit 0":               "bad --limit 0",
			"--node n9":               `unknown node "n9" (this run has n1, n2, n3)`,
			"--partition 77":          "unknown partition 77",
			"--incident 0":            "incident 0: this run has",
			"--incident 1 --topology": "show takes only one of",
			"--anomaly 1 --node n1":   "--node applies to a window or to --incident, not to --anomaly",
			"--json":                  "--json needs --incident",
			"--store x":               "either a run or --store",
		} {
			r := runCLI(t, append([]string{"show", s.Run}, strings.Fields(args)...)...)
			require.Equal(t, 1, r.code, args)
			require.Contains(t, r.stderr, want, args)
		}
	})

	require.Len(t, s.Incidents, 2)
	t.Run("each failover has its own cause", func(t *testing.T) {
		for i, in := range s.Incidents {
			own, other := strings.Join(strings.Fields(in.Cause.Text), " "), s.Incidents[1-i].Cause.Text
			for _, selector := range []string{fmt.Sprint("--incident=", in.Number), fmt.Sprint("--anomaly=", in.Finding)} {
				shown := showText(t, s.Run, selector)
				require.Contains(t, shown, fmt.Sprintf("Incident %d of 2, allowed: lost-write", in.Number))
				require.Contains(t, shown, own)
				require.NotContains(t, shown, other)
			}
			view := showJSON(t, s.Run, fmt.Sprint("--incident=", in.Number), "--text", "truncated its log")
			require.Equal(t, in.Cause.Text, view.Incident.Cause.Text)
			require.NotEmpty(t, view.Evidence)
			require.NotEmpty(t, view.Entries)
			require.Equal(t, s.Faults[i].Nodes, view.Entries[0].Nodes)
		}
	})

	t.Run("every view checks an older verdict again", func(t *testing.T) {
		const oldCause = "An outdated cause."
		run, d := copyAsOlderRun(t, s.Run, t.TempDir())
		dir, cause := run.Dir(), strings.Join(strings.Fields(s.Incidents[0].Cause.Text), " ")
		d.Summary.Incidents[0].Cause.Text = oldCause
		require.NoError(t, run.WriteJSON(histories.VerdictFile, d))
		require.Equal(t, s.Incidents[0].Cause.Text, showJSON(t, dir, "--incident=1").Incident.Cause.Text)
		require.NotContains(t, showText(t, dir, "--incident=1"), "The stored verdict")

		d.Summary.Verdict, d.Summary.Incidents = "unknown", append(d.Summary.Incidents, d.Summary.Incidents[0])
		require.NoError(t, run.WriteJSON(histories.VerdictFile, d))
		const note = "The stored verdict is UNKNOWN with 3 incidents, but this version finds PERMITTED with 2 incidents."
		for _, args := range [][]string{{dir}, {dir, "--incident=1"}, {dir, fmt.Sprint("--anomaly=", s.Incidents[0].Finding)}} {
			shown := showText(t, args...)
			require.Contains(t, shown, note)
			require.Contains(t, shown, cause)
			require.NotContains(t, shown, oldCause)
		}
		require.Contains(t, showText(t, dir, fmt.Sprint("--message=", s.Incidents[0].Cause.Values[0])), note)
		require.Contains(t, runCLI(t, "show", dir, "--incident=3").stderr, "this run has incidents 1 to 2")

		d.Summary.Gate = &judge.GateResult{Conditions: []judge.GateCondition{{Name: "fail-on lost"}, {Name: "max-unavailable 60s"}}}
		require.NoError(t, run.WriteJSON(histories.VerdictFile, d))
		require.Regexp(t, "finds INVALID .*fail-on lost.*max-unavailable 60s", showText(t, dir), "its pass conditions still apply")
		d.Summary.Gate, d.Summary.Error = nil, "the disk was full"
		require.NoError(t, run.WriteJSON(histories.VerdictFile, d))
		require.Regexp(t, "finds ERROR .*the disk was full", showText(t, dir))

		d.Summary.Ops.OK++
		require.NoError(t, run.WriteJSON(histories.VerdictFile, d))
		require.Regexp(t, "covers more than the saved history.*"+oldCause, showText(t, dir, "--incident=1"))

		require.NoError(t, os.WriteFile(run.Path(histories.ManifestFile), []byte(`{"format":1,"target":"gone"}`), 0o600))
		require.Regexp(t, "could not be checked again: .*"+oldCause, showText(t, dir, "--incident=1"))
	})

	t.Run("a new report has the server logs", func(t *testing.T) {
		page := filepath.Join(t.TempDir(), "report.html")
		require.Equal(t, judge.ExitPermitted, runCLI(t, "check", s.Run, "--html", page).code)
		require.Equal(t, embeddedWindows(t, filepath.Join(s.Run, histories.ReportFile)), embeddedWindows(t, page))
	})

	t.Run("an allowed loss hides no violation of the same message", func(t *testing.T) {
		lost, dir := s.Incidents[0].Cause, t.TempDir()
		require.NoError(t, os.CopyFS(dir, os.DirFS(s.Run)))
		require.NoError(t, os.Remove(filepath.Join(dir, histories.VerdictFile)))
		forgeReadFromOtherPartition(t, dir, lost.Values[0], lost.Part)
		require.Regexp(t, `Cause: cut-off .* Part of incident \d+, allowed: lost-write .* Also part of incident \d+, forbidden: (phantom|inconsistent-offsets) `,
			showText(t, dir, "--message", fmt.Sprint(lost.Values[0])))
		require.NotContains(t, showText(t, s.Run, "--message", fmt.Sprint(lost.Values[0])), "Also part of")
	})

	t.Run("a message needs no listed anomaly", func(t *testing.T) {
		run, err := histories.OpenRun(s.Run)
		require.NoError(t, err)
		require.NoError(t, run.WriteJSON(histories.VerdictFile, report.Document{Summary: s}))
		for i, in := range s.Incidents {
			value := in.Cause.Values[len(in.Cause.Values)-1]
			require.Regexp(t, fmt.Sprintf(`^message %d, partition \d, offset \d+ lost: [^:]* Cause: cut-off [^:]*: after [^,]*, %s acknowledged it .* Part of incident %d, `,
				value, s.Faults[i].Nodes[0], in.Number), showText(t, s.Run, "--message", fmt.Sprint(value)))
		}
	})
}

// copyAsOlderRun copies a run, and makes its manifest name another build. It returns the copy's verdict.
func copyAsOlderRun(t *testing.T, from, to string) (run *histories.Run, d report.Document) {
	t.Helper()
	require.NoError(t, os.CopyFS(to, os.DirFS(from)))
	run, err := histories.OpenRun(to)
	require.NoError(t, err)
	var m harness.Manifest
	require.NoError(t, run.ReadJSON(histories.ManifestFile, &m))
	m.Recording.Build = "older"
	require.NoError(t, run.WriteJSON(histories.ManifestFile, m))
	require.NoError(t, run.ReadJSON(histories.VerdictFile, &d))
	return run, d
}

// embeddedWindows returns the compressed events and server logs of a report.
func embeddedWindows(t *testing.T, page string) string {
	t.Helper()
	content, err := os.ReadFile(page)
	require.NoError(t, err)
	windows := regexp.MustCompile(`"windows":"[^"]+"`).Find(content)
	require.NotEmpty(t, windows)
	return string(windows)
}

// forgeReadFromOtherPartition makes the last poll of another partition than part return a value.
func forgeReadFromOtherPartition(t *testing.T, dir string, value int64, part int32) {
	t.Helper()
	run, err := experiment.ReadRecorded(dir)
	require.NoError(t, err)
	var forged int64
	for i := range run.Reads {
		if r := &run.Reads[i]; r.F == histories.Poll && r.Part != part && len(r.Msgs) > 0 {
			forged = r.Done
		}
	}
	var lines []byte
	for index := range int64(run.Len()) {
		op := *run.Op(index)
		if index == forged {
			op.Msgs = slices.Clone(op.Msgs)
			op.Msgs[0].Value = value
		}
		lines = append(histories.AppendOp(lines, &op), '\n')
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, histories.HistoryFile), lines, 0o644))
}

func TestShowTakesTheLatestRun(t *testing.T) {
	store := t.TempDir()
	r := runCLI(t, "show", "--store", store)
	require.Equal(t, 1, r.code)
	require.Contains(t, r.stderr, "there is no saved run in "+store)

	for name, start := range map[string]string{"a": "00:00:01Z", "b": "00:00:02.5Z", "c": "00:00:02.1Z"} {
		dir := filepath.Join(store, name)
		require.NoError(t, os.Mkdir(dir, 0o755))
		manifest := `{"format":4,"start":"2020-01-01T` + start + `"}`
		require.NoError(t, os.WriteFile(filepath.Join(dir, histories.ManifestFile), []byte(manifest), 0o644))
		history := `{"i":0,"t":0,"type":"info","p":-1,"f":"inject","fault":"kill","node":"` + name + `"}` + "\n"
		require.NoError(t, os.WriteFile(filepath.Join(dir, histories.HistoryFile), []byte(history), 0o644))
	}
	require.NoError(t, os.Mkdir(filepath.Join(store, "not-a-run"), 0o755))
	shown := showText(t, "--store", store, "--from", "0s")
	require.Contains(t, shown, "latest run: "+filepath.Join(store, "b")+" ")
	require.Contains(t, shown, "injected kill b")

	nested := filepath.Join(store, "not-a-run", "run") // as in a hunt's directory
	require.NoError(t, os.Rename(filepath.Join(store, "b"), nested))
	require.Contains(t, showText(t, "--store", store, "--from", "0s"), "latest run: "+nested+" ")
}
