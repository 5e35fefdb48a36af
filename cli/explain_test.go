package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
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
	a := &app{stdout: &out}
	for i := range all {
		ids = append(ids, all[i].id)
	}
	for _, id := range ids {
		e, err := a.findGlossaryEntry(all, id)
		require.NoError(t, err)
		require.NoError(t, a.printGlossaryEntry(e))
	}
	requireFits80Columns(t, out.String()+runCLI(t, "explain").stdout)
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
