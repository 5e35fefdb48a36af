package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

func TestWorsenVerdict(t *testing.T) {
	missing := []judge.Reason{judge.ReasonMissingEvidence}
	s := judge.Summary{Exit: judge.ExitValid, NotPromised: []judge.NotPromised{{}}}
	worsenVerdict(&s, judge.ExitValid, nil)
	require.Len(t, s.NotPromised, 1)

	worsenVerdict(&s, judge.ExitUnknown, missing, "a")
	worsenVerdict(&s, judge.ExitUnknown, missing, "b")
	worsenVerdict(&s, judge.ExitPermitted, nil)
	require.Equal(t, judge.Summary{
		Exit: judge.ExitUnknown, Verdict: judge.VerdictName(judge.ExitUnknown), Reasons: missing, Unknown: []string{"a", "b"},
	}, s)

	worsenVerdict(&s, judge.ExitInvalid, nil)
	worsenVerdict(&s, judge.ExitUnknown, missing, "c")
	require.Equal(t, judge.Summary{
		Exit: judge.ExitInvalid, Verdict: judge.VerdictName(judge.ExitInvalid), Unknown: []string{}, Incomplete: []string{"a", "b", "c"},
	}, s)
}
