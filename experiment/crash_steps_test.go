package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

func TestSeriesHasItsMostSevereVerdict(t *testing.T) {
	const name = "crash@sync=log"
	run := func(exit int, tookPlace bool, gaps ...judge.Reason) *Result {
		res := &Result{Gaps: gaps}
		res.Summary.Exit = exit
		res.Summary.Episodes = []judge.EpisodeRecord{{Scenario: name, TookPlace: tookPlace, Writes: judge.EpisodeWrites{Protected: 1}}}
		return res
	}
	valid := func() *Result { return run(judge.ExitValid, true) }
	missed := run(judge.ExitUnknown, false, judge.ReasonNoFaultEffect)
	for title, c := range map[string]struct {
		runs []*Result
		want int
	}{
		"one step was missed":   {[]*Result{valid(), missed}, judge.ExitValid},
		"every step was missed": {[]*Result{missed}, judge.ExitUnknown},
		"nothing was learned":   {nil, judge.ExitUnknown},
		"evidence is missing":   {[]*Result{valid(), run(judge.ExitUnknown, false, judge.ReasonMissingEvidence)}, judge.ExitUnknown},
		"an earlier loss":       {[]*Result{run(judge.ExitPermitted, true), valid()}, judge.ExitPermitted},
		"a failure":             {[]*Result{run(judge.ExitPermitted, true), run(judge.ExitInvalid, false)}, judge.ExitInvalid},
	} {
		series := crashSeries{result: valid()}
		for _, res := range c.runs {
			series.record([]string{"swarm/" + name}, res)
		}
		require.Equal(t, c.want, series.finish().Summary.Exit, title)
	}
}
