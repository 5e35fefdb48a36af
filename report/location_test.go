package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

func TestLocationIsShownInOrderAndEscaped(t *testing.T) {
	d := permittedDocument()
	d.Summary.Causes = []judge.Cause{{Name: "not-known", Text: "Lost.", Class: d.Findings[0].Class, Location: &judge.Location{
		Nodes: []string{"n2"}, Episode: 3, Faults: []int{0},
		Intact: judge.Sighting{AtMS: 1000, Text: "it had it"}, Damaged: judge.Sighting{AtMS: 4000, Node: "n2", Text: "a gap"},
		Events: []judge.Sighting{{AtMS: 3000, Text: "an election"}},
		Log:    []judge.Sighting{{AtMS: 2000, Node: "n2", Text: "<blink>\x1b[2J"}},
	}}}
	d.Upgrade()
	var summary, anomaly, page, allowed strings.Builder
	require.NoError(t, Text(&summary, d, &Stats{}, Terminal{}))
	require.NoError(t, NewRecording(d, recorded.Of(histories.History{}), nil).WriteAnomaly(&anomaly, 1, Terminal{}))
	require.NoError(t, HTML(&page, d, histories.History{}, Figures{}))
	for _, out := range []string{renderDetails(t, d, nil), anomaly.String(), page.String()} {
		require.Regexp(t, `(?s)on n2, in episode 3.*it had it.*n2 logged.*an election.*a gap`, out)
	}
	require.Regexp(t, `(?s)it had it.*n2 logged.*an election.*a gap`, summary.String())
	require.NotContains(t, summary.String(), "\x1b")
	require.NotContains(t, page.String(), "<blink>")

	d.Summary.Incidents[0].Cause.Name = "cut-off"
	require.NoError(t, Text(&allowed, d, &Stats{}, Terminal{}))
	require.NotContains(t, allowed.String(), "a gap")
}
