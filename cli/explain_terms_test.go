package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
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

// Every label of a summary is a term, unless it is an everyday word. So is every name with a hyphen or a slash.
func TestExplainKnowsEveryTermOfASummary(t *testing.T) {
	entries, err := buildGlossary(new(experiment.Standard()))
	require.NoError(t, err)
	everyday := strings.Fields("System Faults Sends Writes Seeds Anomalies Errors Reason Note Also Report Repeat")
	labels := regexp.MustCompile(`(?m)^([A-Z][a-z]+(?: [a-z]+)?)  `)
	names, commands := regexp.MustCompile(`\s([a-z]+(?:[-/][a-z]+)+)[\s,;:]`), regexp.MustCompile(`(?m)^(Repeat|Evidence|Report) .*`)
	var terms []string
	for _, flags := range []string{
		"--mode dledger --nemesis kill --time 5s",
		"--mode isr --set acks=1 --nemesis partition:leader/alone --time 10s",
		"--mode isr --set preset=vendor --nemesis power:all --time 5s --fail-on lost",
	} {
		summary := runCLI(t, strings.Fields("run --seed 1 --store "+t.TempDir()+" "+flags)...).stdout
		for _, m := range slices.Concat(labels.FindAllStringSubmatch(summary, -1), names.FindAllStringSubmatch(commands.ReplaceAllString(summary, ""), -1)) {
			terms = append(terms, m[1])
		}
	}
	require.Subset(t, terms, []string{"Guarantee", "Not tested", "Strength", "Exemption", "Gate", "lost-write", "failed-sync"})
	for _, term := range slices.DeleteFunc(terms, func(term string) bool { return slices.Contains(everyday, term) }) {
		_, err := new(app).findGlossaryEntry(entries, term)
		require.NoError(t, err)
	}
	for _, p := range judge.Promises() {
		for _, name := range []string{string(p), p.Description()} {
			e, err := new(app).findGlossaryEntry(entries, name)
			require.NoError(t, err)
			require.Contains(t, e.text+strings.Join(e.details, " "), "--waive "+string(p))
		}
	}
}

func TestExplainKnowsTheTermsOfTheOutput(t *testing.T) {
	entries, err := buildGlossary(new(experiment.Standard()))
	require.NoError(t, err)
	for name := range strings.SplitSeq("promise,not tested,copies,survived,rejected,consequence,first evidence,last seen intact,"+
		"key steps,crash steps,control,list,fate,signature,assay's disk,reference broker,simulation,indeterminate,weakly acknowledged,"+
		"stored,never read back,removed,protected,allowed,forbidden,unspecified,first seen wrong,remedy,standard test", ",") {
		_, err := new(app).findGlossaryEntry(entries, name)
		require.NoError(t, err)
	}
}
