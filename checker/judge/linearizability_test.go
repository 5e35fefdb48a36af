package judge_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

func TestLinearizabilityIsStated(t *testing.T) {
	states := func(result string, exempt int64) checker.Checker {
		return stubChecker{Verdict: checker.Valid, Linearizability: checker.Linearizability{Result: result, Operations: 9, Exempt: exempt}}
	}
	reports := func(class checker.Class) checker.Checker {
		return stubChecker{Anomalies: []checker.Anomaly{{Class: class, Explanation: "witness"}}}
	}
	allowsStaleReads := contract.Promise{Permitted: func(contract.Facts) []contract.Permit {
		return contract.Permits(checker.StaleRead, "local reads", []contract.Span{{Group: contract.AnyGroup, Until: histories.Never}})
	}}
	const yes, no, unchecked = checker.Linearizable, checker.NotLinearizable, checker.Unchecked
	for name, c := range map[string]struct {
		in         judge.Input
		checkers   []checker.Checker
		result     string
		guaranteed bool
		exit       int
	}{
		"guaranteed":           {judge.Input{}, []checker.Checker{states(yes, 0)}, yes, true, judge.ExitValid},
		"exempt polls":         {judge.Input{}, []checker.Checker{states(yes, 1)}, yes, false, judge.ExitValid},
		"exempt stale poll":    {judge.Input{}, []checker.Checker{states(no, 1)}, no, false, judge.ExitValid},
		"unused exemption":     {judge.Input{Promise: allowsStaleReads}, []checker.Checker{states(yes, 0)}, yes, false, judge.ExitValid},
		"allowed stale read":   {judge.Input{Promise: allowsStaleReads}, []checker.Checker{reports(checker.StaleRead)}, no, false, judge.ExitPermitted},
		"forbidden stale read": {judge.Input{}, []checker.Checker{states(no, 1), reports(checker.StaleRead)}, no, true, judge.ExitInvalid},
		"loss found elsewhere": {judge.Input{}, []checker.Checker{states(yes, 0), reports(checker.LostWrite)}, no, true, judge.ExitInvalid},
		"loss in a queue":      {judge.Input{}, []checker.Checker{reports(checker.LostWrite)}, unchecked, false, judge.ExitInvalid},
		"no checker for it":    {judge.Input{}, []checker.Checker{stubChecker{Verdict: checker.Valid}}, unchecked, false, judge.ExitValid},
		"crashed checker":      {judge.Input{}, []checker.Checker{stubChecker{Reason: "crashed"}}, unchecked, false, judge.ExitUnknown},
		"harness error":        {judge.Input{Err: errors.New("full")}, []checker.Checker{states(yes, 0)}, unchecked, false, judge.ExitError},
	} {
		c.in.History = validHistory().h
		got := judgeWith(c.in, c.checkers...)
		l := got.Linearizability
		require.Equal(t, []any{c.result, c.guaranteed, c.exit}, []any{l.Result, l.Guaranteed, got.Exit}, name)
		require.Equal(t, c.result == unchecked, l.Reason != "", name)
	}
}
