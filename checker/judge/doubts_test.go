package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
)

// An anomaly in doubt makes the verdict unknown, and hides none that is excluded.
func TestDoubtfulPermits(t *testing.T) {
	twice := contract.Anytime("the documentation is silent", checker.Duplicate)
	under := func(rule contract.Rule, checkers ...checker.Checker) judge.Judgement {
		return judged(judge.Input{History: good().h, Promise: contract.Promise{Permitted: rule}}, checkers...)
	}
	require.Equal(t, judge.ExitInvalid, under(nil, duplicate).Exit)
	require.Equal(t, judge.ExitPermitted, under(twice, duplicate).Exit)
	require.Equal(t, judge.ExitValid, under(contract.Doubtful(twice), fine).Exit)

	j := under(contract.Doubtful(twice), duplicate)
	require.Equal(t, judge.ExitUnknown, j.Exit)
	require.Equal(t, []string{"1 duplicate may or may not be allowed: the documentation is silent [all groups, 0.0s to the end]"}, j.Unknown)
	require.Equal(t, []judge.Reason{judge.ReasonUnspecified}, j.Reasons)
	require.True(t, j.Anomalies[0].Doubtful)
	permitted, _ := j.Permits(&duplicate.Anomalies[0])
	require.False(t, permitted)

	j = under(contract.Doubtful(twice), duplicate, phantom)
	require.Equal(t, judge.ExitInvalid, j.Exit)
	require.Equal(t, checker.Phantom, j.Anomalies[0].Class)
}
