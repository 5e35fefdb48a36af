package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

func TestUnlistedAnomaliesAreForbidden(t *testing.T) {
	always := []contract.Span{{Group: contract.AnyGroup, Until: histories.Never}}
	lenient := contract.Promise{Permitted: func(contract.Facts) []contract.Permit {
		return append(contract.Permits(checker.LostWrite, "any loss", always), contract.Permits(checker.Duplicate, "retries", always)...)
	}}
	in, lost := judge.Input{History: validHistory().h, Promise: lenient}, map[string]float64{"lost-write": 12}
	require.Equal(t, judge.ExitPermitted, judgeWith(in, reportsDuplicate).Exit)
	for name, c := range map[string]struct {
		checkers []checker.Checker
		count    int64
	}{
		"verdict only":           {[]checker.Checker{stubChecker{Verdict: checker.Invalid}}, 1},
		"beside an allowed one":  {[]checker.Checker{reportsDuplicate, stubChecker{Verdict: checker.Invalid}}, 1},
		"counted":                {[]checker.Checker{stubChecker{Verdict: checker.Invalid, Figures: lost}}, 12},
		"counted, another class": {[]checker.Checker{stubChecker{Anomalies: reportsDuplicate.Anomalies, Figures: lost}}, 12},
	} {
		got := judgeWith(in, c.checkers...)
		require.Equal(t, judge.ExitInvalid, got.Exit, name)
		require.Equal(t, c.count, got.Anomalies[0].Count, name)
	}
	for _, class := range checker.Classes() {
		counts := stubChecker{Verdict: checker.Invalid, Figures: map[string]float64{class: 1}}
		require.Equal(t, judge.ExitInvalid, judgeWith(in, counts).Exit, class)
	}
}

func TestContradictionIsNeverValid(t *testing.T) {
	unchanged := func(*historyBuilder) {}
	nonlinearizable := checker.Linearizability{Result: checker.NotLinearizable, Operations: 9}
	for name, c := range map[string]struct {
		edit    func(*historyBuilder)
		checker stubChecker
	}{
		"two acknowledgements": {func(b *historyBuilder) { b.send(histories.OK, 12, 1) }, reportsValid},
		"another value read":   {func(b *historyBuilder) { b.read(histories.Poll, "n1", 7, 11) }, reportsValid},
		"undefined verdict":    {unchanged, stubChecker{Verdict: 7}},
		"not linearizable":     {unchanged, stubChecker{Verdict: checker.Valid, Linearizability: nonlinearizable}},
	} {
		b := validHistory()
		c.edit(b)
		got := judgeWith(judge.Input{History: b.h}, c.checker)
		require.Equal(t, judge.ExitUnknown, got.Exit, name)
		require.Contains(t, got.Unknown[0], "no anomaly was reported", name)
	}
}
