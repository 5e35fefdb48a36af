package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// savedRunOf returns the directory that a summary names.
func savedRunOf(t *testing.T, summary string) string {
	t.Helper()
	m := regexp.MustCompile(`\nEvidence +assay show (\S+)`).FindStringSubmatch(summary)
	require.NotNil(t, m, summary)
	return m[1]
}

// requireTotalsAgree checks that the details of a valid run cite the same number of acknowledged
// messages in their totals, strength and verdict, as its summary does.
func requireTotalsAgree(t *testing.T, summary string) {
	t.Helper()
	output := strings.Join(strings.Fields(runCLI(t, "show", savedRunOf(t, summary)).stdout), " ")
	m := regexp.MustCompile(` sent = ([\d,]+) acknowledged`).FindStringSubmatch(output)
	require.NotNil(t, m, output)
	require.Contains(t, summary, "Sends       "+m[1]+" acknowledged")
	require.Contains(t, output, " of "+m[1]+" messages were protected")
	require.Regexp(t, `VALID \(exit 0\): no anomalies( in `+m[1]+` |, but|( under \d+ faults)?; not tested)`, output)
}

func TestShowAddsWhatTheSummaryOmits(t *testing.T) {
	run := runCLI(t, "run", "--nemesis", "none", "--time", "2s", "--seed", "1", "--keep", "always", "--store", t.TempDir())
	require.Zero(t, run.code, run.stderr)
	show := runCLI(t, "show", savedRunOf(t, run.stdout))
	require.Zero(t, show.code, show.stderr)
	requireTotalsAgree(t, run.stdout)
	for _, detail := range []string{"\n  poll ", "\n  final ", "flush=sync", "checked in"} {
		require.NotContains(t, run.stdout, detail)
		require.Contains(t, show.stdout, detail)
	}
}

func TestSummaryNamesTheExceptionsToItsGuarantee(t *testing.T) {
	for flags, want := range map[string]string{
		"--mode isr --set acks=ladder --nemesis none":                                    "unless its producer did not use acks=all",
		"--nodes 2 --set on-timeout=degrade --nemesis partition:leader/alone --time 12s": "unless a degraded leader acknowledged it",
		"--mode dledger --nemesis none":                                                  "Guarantee a majority has synced each acknowledged message; reads are linearizable Faults",
	} {
		r := runCLI(t, strings.Fields("run --time 2s --seed 1 --store "+t.TempDir()+" "+flags)...)
		require.Contains(t, strings.Join(strings.Fields(r.stdout), " "), want, r.stderr)
	}
}
