package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/files/yamlfile"
	"github.com/assay-project/assay/systems"
)

func TestExplain(t *testing.T) {
	ids := checker.Classes()
	_, rules, _ := strings.Cut(readPage(t, "../checker/invariants/README.md"), "| Number | Rule |")
	for _, m := range regexp.MustCompile(`(?m)^\| ([\d, ]+) \|`).FindAllStringSubmatch(rules, -1) {
		ids = append(ids, strings.Split(m[1], ", ")...)
	}
	require.Greater(t, len(ids), 60)
	all, err := buildGlossary(new(experiment.Standard()))
	require.NoError(t, err)
	var out strings.Builder
	a := new(app)
	for i := range all {
		ids = append(ids, all[i].id)
	}
	for _, id := range ids {
		e, err := a.findGlossaryEntry(all, id)
		require.NoError(t, err)
		out.WriteString(a.glossaryEntryText(e))
	}
	requireFits80Columns(t, regexp.MustCompile(`run it: .*`).ReplaceAllString(out.String(), "")+runCLI(t, "explain").stdout)
	t.Chdir(t.TempDir()) // explain must work outside the repository
	require.Contains(t, runCLI(t, "explain", "vms-04").stdout, "loses unreplicated\n  records\n\n  Async replication")
	require.Contains(t, runCLI(t, "explain", "never", "copied").stdout, "never-copied, a cause:\n  Only one node")
	require.Contains(t, runCLI(t, "explain", "rule", "8").stdout, "A node appends nothing after a write or a sync has failed")
	require.Contains(t, runCLI(t, "explain", "g1a").stdout, "aborted-read (G1a)")
	require.Contains(t, runCLI(t, "explain").stdout, "event-log/forced-promotion")
	exemption := runCLI(t, "explain", "isr/acks-1-failover").stdout
	for _, want := range []string{"an exemption:", "Allows: lost-write.", "(failover)", "Condition: acks=1", "Source: docs/spec/matrix.md: VKF-02"} {
		require.Contains(t, exemption, want)
	}
	require.Contains(t, runCLI(t, "explain", "generic/failover-without-fault").stdout, "UNKNOWN: lost-write.")
	byName := runCLI(t, "explain", "leader-completeness").stdout
	require.Contains(t, byName, "- unclean-election: ")
	for _, alias := range []string{"5", "rule-5", "Rule 5,"} {
		require.Equal(t, byName, runCLI(t, "explain", alias).stdout)
	}
}

func TestExplainPrintsDetails(t *testing.T) {
	for id, want := range map[string]string{
		"unseen":          "cases:\n  - The leader's log has",
		"weak-ack-lie":    "The message itself was",
		"early-ack":       "  - The message got the missing copies",
		"cut-off":         "Example: ",
		"broken-rule":     "ASSAY_MUTANT=degraded-at-once",
		"offset-in-range": "A deposed leader may give stale responses",
		"VMS-02":          "Recorded results: sim: found",
	} {
		require.Contains(t, runCLI(t, "explain", id).stdout, want)
	}
}

func TestNotesBelongToCauses(t *testing.T) {
	notes, err := yamlfile.Decode[map[string]causeNotes](causesYAML)
	require.NoError(t, err)
	for _, m := range cause.Meanings() {
		require.Contains(t, notes, m.Name)
		if command := notes[m.Name].Command; command != "" {
			require.NoError(t, parseCommandLine(command))
		}
	}
	require.Len(t, notes, len(cause.Meanings()))
}

func TestExplainTarget(t *testing.T) {
	var out strings.Builder
	a := &app{catalog: systems.Catalog(), stdout: &out}
	for _, target := range a.catalog.Targets {
		out.Reset()
		require.NoError(t, a.explainTarget(target.Name, false))
		require.Equal(t, len(target.Exemptions), strings.Count(out.String(), ", an exemption:\n"), target.Name)
		require.Contains(t, out.String(), target.Exemptions[0].Name)
	}
	prefixes := regexp.MustCompile(`explain (\S+/) `).FindAllStringSubmatch(out.String(), -1)
	require.NotEmpty(t, prefixes)
	for _, m := range prefixes {
		entries := decodeOutput[explainResult](t, 0, "explain", m[1]).Entries
		require.Greater(t, len(entries), 1)
		for _, e := range entries {
			require.Regexp(t, "^"+m[1], e.ID)
		}
	}
	require.NotEmpty(t, decodeOutput[explainResult](t, 0, "explain", "--target", "reference").Entries)
	require.Contains(t, runCLI(t, "explain", "--target", "nope").stderr, `"nope"`)
	require.Contains(t, runCLI(t, "explain", "nope/").stderr, "unknown id")
	require.Contains(t, runCLI(t, "explain", "stall", "--target", "reference").stderr, "not both")
}
