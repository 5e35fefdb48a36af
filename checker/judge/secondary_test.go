package judge

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
)

// A matrix row that allows a class also allows the classes that follow from it, and the summary omits
// their details. One independent anomaly must therefore keep its whole class independent.
func TestClassFollowsOnlyIfAllItsAnomaliesDo(t *testing.T) {
	loss := &checker.Anomaly{Class: checker.LostWrite}
	originOfClass := func(permitted bool, origins ...*checker.Anomaly) checker.Class {
		var j Judgement
		var all []*checker.Anomaly
		for _, origin := range origins {
			all = append(all, &checker.Anomaly{Class: checker.RolledBackRead})
			j.links = append(j.links, Link{Follows: origin, ruling: RulingOf(permitted, false)})
		}
		summary := AnomalySummary{Class: checker.RolledBackRead, Count: int64(len(all)), Permitted: permitted}
		j.setFollows(&summary, all)
		return summary.Follows
	}
	for _, permitted := range []bool{false, true} {
		require.Equal(t, checker.LostWrite, originOfClass(permitted, loss, loss))
		require.Empty(t, originOfClass(permitted, loss, nil))
		require.Empty(t, originOfClass(permitted, nil, loss))
	}
}
