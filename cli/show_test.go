package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireTotalsAgree checks that a valid run's report cites the same number of acknowledged
// messages in its totals, its test strength summary and its verdict.
func requireTotalsAgree(t *testing.T, output string) {
	t.Helper()
	output = strings.Join(strings.Fields(output), " ")
	m := regexp.MustCompile(` sent = ([\d,]+) acknowledged`).FindStringSubmatch(output)
	require.NotNil(t, m, output)
	require.Contains(t, output, " of "+m[1]+" messages were protected")
	require.Regexp(t, `VALID \(exit 0\): no anomalies( in `+m[1]+` |, but|( under \d+ faults)?; not tested)`, output)
}

func TestShowAddsWhatTheSummaryOmits(t *testing.T) {
	run := runCLI(t, "run", "--nemesis", "none", "--time", "2s", "--seed", "1", "--keep", "always", "--store", t.TempDir())
	require.Zero(t, run.code, run.stderr)
	m := regexp.MustCompile(`details: assay show (\S+)\n`).FindStringSubmatch(run.stdout)
	require.NotNil(t, m, run.stdout)
	show := runCLI(t, "show", m[1])
	require.Zero(t, show.code, show.stderr)
	requireTotalsAgree(t, run.stdout)
	requireTotalsAgree(t, show.stdout)
	for _, detail := range []string{"\n  poll ", "\n  final ", "flush=sync", "checked in"} {
		require.NotContains(t, run.stdout, detail)
		require.Contains(t, show.stdout, detail)
	}
}
