package report

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
)

func TestVerdictCountsWritesToRegisters(t *testing.T) {
	for workload, noun := range map[string]string{"register": "writes", "queue": "messages"} {
		s := &judge.Summary{Workload: workload, Verdict: "valid", Strength: judge.Strength{Acknowledged: 5, Protected: 5}}
		require.Equal(t, "no anomalies in 5 acknowledged "+noun, headline(s))
		require.Contains(t, strengthText(s), "the 5 acknowledged "+noun)
		s.Verdict = "unknown"
		s.Anomalies = []judge.AnomalySummary{{Class: checker.LostWrite, Count: 2}}
		require.Contains(t, headline(s), "2 "+noun+" were lost")
	}
}
