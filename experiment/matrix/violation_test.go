package matrix

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/report"
)

func TestInterruptionHidesNoViolation(t *testing.T) {
	var res experiment.Result
	res.Summary = judge.Summary{Exit: judge.ExitInvalid, Interrupted: true, Anomalies: []judge.AnomalySummary{{Class: checker.Duplicate}}}
	outcome, _ := (&Case{}).evaluate(&res)
	require.Equal(t, series.Fail, outcome)
	outcome, _ = (&Case{Mutant: "MS-01"}).evaluate(&res)
	require.Equal(t, series.Aborted, outcome)
	res.Summary.Anomalies[0].Permitted = true
	outcome, _ = (&Case{}).evaluate(&res)
	require.Equal(t, series.Aborted, outcome)
}

func TestErrorOfAnotherCaseHidesNoViolation(t *testing.T) {
	row := mergeCaseResults(&Row{}, []report.MatrixRow{{Status: report.RowFail, Violations: []string{"run"}}, {Status: report.RowError}})
	require.Equal(t, report.RowError, row.Status)
	require.Equal(t, []string{"run"}, row.Violations)
}
