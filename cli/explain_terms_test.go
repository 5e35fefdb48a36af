package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
)

// No name of a term may be ambiguous, or hidden by another entry.
func TestExplainKnowsEveryTerm(t *testing.T) {
	sections, err := readGlossary()
	require.NoError(t, err)
	entries, err := buildGlossary(new(experiment.Standard()))
	require.NoError(t, err)
	for _, section := range sections {
		for _, term := range section.Terms {
			want := explainTerm(term).text
			require.NotRegexp(t, "[][`*]", want)
			for _, name := range term.Names {
				e, err := new(app).findGlossaryEntry(entries, name)
				require.NoError(t, err)
				require.Contains(t, e.text+strings.Join(e.details, " "), want, name)
			}
		}
	}
}

func TestExplainTerm(t *testing.T) {
	require.Equal(t, "swarm, a term:\n  Testing in which each seed chooses its own configuration and faults.\n",
		runCLI(t, "explain", "swarm").stdout)
	require.Contains(t, runCLI(t, "explain", "high", "watermark").stdout, "high-watermark, a term:")
	require.Regexp(t, `(?s)^invariant, an anomaly class:.*As a term: A property`, runCLI(t, "explain", "invariant").stdout)
	for _, name := range []string{"strength", "protected", "linearizable", "linearizability", "incident", "exemption"} { // released
		require.Contains(t, runCLI(t, "explain", name, "--json").stdout, `"`+name+`"`)
	}
}

func TestExplainKnowsTheTermsOfTheOutput(t *testing.T) {
	entries, err := buildGlossary(new(experiment.Standard()))
	require.NoError(t, err)
	for name := range strings.SplitSeq("promise,not tested,copies,survived,rejected,consequence,first evidence,last seen intact,"+
		"key steps,crash steps,control,list,fate,signature,assay's disk", ",") {
		_, err := new(app).findGlossaryEntry(entries, name)
		require.NoError(t, err)
	}
}
