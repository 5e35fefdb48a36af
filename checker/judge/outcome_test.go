package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

func TestUndecidedCheckNeverPasses(t *testing.T) {
	none, skipped := []string{}, []string{"skipped"}
	for exit, want := range map[int]judge.Outcome{
		judge.ExitValid:     {Verdict: "unknown", Exit: judge.ExitUnknown, Unknown: skipped, Incomplete: none},
		judge.ExitPermitted: {Verdict: "unknown", Exit: judge.ExitUnknown, Unknown: skipped, Incomplete: none},
		judge.ExitInvalid:   {Verdict: "invalid", Exit: judge.ExitInvalid, Unknown: none, Incomplete: skipped},
		judge.ExitError:     {Verdict: "error", Exit: judge.ExitError, Unknown: none, Incomplete: skipped},
	} {
		before, after := judge.NewOutcome(), judge.NewOutcome()
		before.AddUndecided("skipped")
		before.Worsen(exit)
		require.Equal(t, want, before)

		after.Worsen(exit)
		after.AddUndecided()
		require.Equal(t, exit, after.Exit)
		after.AddUndecided("skipped")
		require.Equal(t, want, after)
	}
}
