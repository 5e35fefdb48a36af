package hunt

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
)

func allowEverything(contract.Facts) (all []contract.Permit) {
	for _, class := range checker.Classes() {
		all = append(all, contract.Permits(checker.Class(class), "kills lose data", contract.Always())...)
	}
	return all
}

// huntLossySystem makes one search run of a system whose kills lose messages, and returns its JUnit XML.
func huntLossySystem(t *testing.T, permitted contract.Rule, failOn string, accept ...string) (*Result, string) {
	o := testOptions(t)
	o.Seeds, o.Budget, o.Spec.Gate.FailOn, o.Accept = 1, time.Minute, strings.Fields(failOn), accept
	r := (&fakeSystem{faulty: 1000, permitted: permitted}).runHunt(t, o, time.Hour)
	var junit strings.Builder
	require.NoError(t, r.JUnit(&junit))
	return r, junit.String()
}

func TestAllowedLossPassesButIsNamed(t *testing.T) {
	r, junit := huntLossySystem(t, allowEverything, "duplicate")
	require.Equal(t, judge.ExitPermitted, r.Exit, r.Text())
	require.Empty(t, r.reported())
	require.Positive(t, r.Messages.Acknowledged.Missing)
	require.Regexp(t, `name="lost-write under exemption [^>]*>\s*<system-out>\d+ lost-write`, junit)
	require.NotContains(t, readFile(t, r.Out, IndexFile), "None were found")
}

func TestFailOnReportsAnAllowedLoss(t *testing.T) {
	r, junit := huntLossySystem(t, allowEverything, "lost any")
	require.Equal(t, judge.ExitInvalid, r.Exit, r.Text())
	require.Empty(t, r.Problems)
	var ids []string
	for _, g := range r.Groups {
		require.Equal(t, 1, g.Count)
		ids = append(ids, g.ID)
	}
	g := r.Groups[0]
	require.Regexp(t, `^gate-lost-write-`, g.ID)
	require.Contains(t, g.Reproducer.Command, "--fail-on lost,any")
	require.Contains(t, readFile(t, r.Out, g.Report), "The guarantee allows this: kills lose data")
	require.Regexp(t, `name="`+g.ID+`"[^>]*>\s*<failure`, junit)

	r, _ = huntLossySystem(t, allowEverything, "lost any", ids...)
	require.Equal(t, judge.ExitValid, r.Exit, r.Text())

	r, _ = huntLossySystem(t, nil, "lost", ids...)
	require.Equal(t, judge.ExitInvalid, r.Exit, "accepting an allowed loss accepts no forbidden one")
	require.Equal(t, r.Groups, r.violationGroups())
}

func TestFailOnNonlinearizableHasAReport(t *testing.T) {
	r, _ := huntLossySystem(t, allowEverything, "nonlinearizable")
	require.Equal(t, judge.ExitInvalid, r.Exit, r.Text())
	require.Len(t, r.Groups, 1)
	require.Contains(t, readFile(t, r.Out, r.Groups[0].Report), "it fails --fail-on nonlinearizable")
}

func TestUnknownRunWithALossHasAReport(t *testing.T) {
	r, junit := huntLossySystem(t, contract.Doubtful(allowEverything), "")
	require.Equal(t, judge.ExitUnknown, r.Exit, r.Text())
	require.Empty(t, r.Groups)
	require.NotEmpty(t, r.Inconclusive)
	g, index := r.Inconclusive[0], readFile(t, r.Out, IndexFile)
	require.Regexp(t, `^unspecified-lost-write-`, g.ID)
	require.Contains(t, readFile(t, r.Out, g.Report), "neither allows nor forbids this")
	require.Contains(t, index, `href="`+g.ID+`/report.html"`)
	require.NotContains(t, index, "None were found")
	require.Regexp(t, `name="`+g.ID+`"[^>]*>\s*<skipped`, junit)
}

func TestFailOnInAControlRunDoesNotEndTheSearch(t *testing.T) {
	for failOn, stops := range map[string]bool{"": true, "nonlinearizable": false} {
		c := &Configuration{}
		run := &completedRun{config: c, assignments: []*assignment{{group: &Group{FailOn: failOn, Reproducer: &Reproducer{}}}}}
		run.Result = &experiment.Result{}
		run.Summary.Anomalies = []judge.AnomalySummary{{Doubtful: true}}
		(&hunter{result: &Result{}}).applyControl(t.Context(), run)
		require.Equal(t, stops, c.FailsWithoutFaults, failOn)
	}
}
