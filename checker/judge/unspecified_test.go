package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
)

// An unspecified anomaly makes the verdict unknown, but does not mask a violation.
func TestUnspecifiedAnomalyMakesVerdictUnknown(t *testing.T) {
	duplicates := contract.Anytime("the documentation is silent", checker.Duplicate)
	checkUnder := func(rule contract.Rule, checkers ...checker.Checker) judge.Judgement {
		return judgeWith(judge.Input{History: validHistory().h, Promise: contract.Promise{Permitted: rule}}, checkers...)
	}
	require.Equal(t, judge.ExitInvalid, checkUnder(nil, reportsDuplicate).Exit)
	require.Equal(t, judge.ExitPermitted, checkUnder(duplicates, reportsDuplicate).Exit)
	require.Equal(t, judge.ExitValid, checkUnder(contract.Doubtful(duplicates), reportsValid).Exit)

	j := checkUnder(contract.Doubtful(duplicates), reportsDuplicate)
	require.Equal(t, judge.ExitUnknown, j.Exit)
	require.Equal(t, []string{"1 duplicate may or may not be allowed: the documentation is silent [all groups, 0.0s to the end]"}, j.Unknown)
	require.Equal(t, []judge.Reason{judge.ReasonUnspecified}, j.Reasons)
	require.True(t, j.Anomalies[0].Doubtful)
	_, _, doubtful := j.Exemption(&reportsDuplicate.Anomalies[0])
	require.True(t, doubtful)

	j = checkUnder(contract.Doubtful(duplicates), reportsDuplicate, reportsPhantom)
	require.Equal(t, judge.ExitInvalid, j.Exit)
	require.Equal(t, checker.Phantom, j.Anomalies[0].Class)
}

func TestUnknownGuaranteeForbidsNothing(t *testing.T) {
	for isUnknown, want := range map[bool]int{false: judge.ExitInvalid, true: judge.ExitUnknown} {
		in := judge.Input{History: validHistory().h, Promise: contract.Promise{Unknown: isUnknown}}
		require.Equal(t, want, judgeWith(in, reportsDuplicate, reportsPhantom).Exit)
	}
}
