package canary

import (
	"os"
	"os/exec"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/internal/testing/trials"
)

const alertsFile = "../../../docs/examples/canary-alerts.yaml"

func TestAlertsNameOnlyMetricsThatAreServedFromTheStart(t *testing.T) {
	rules, err := os.ReadFile(alertsFile)
	require.NoError(t, err)
	families, err := newRegistry(live.NewCounters(), new(atomic.Pointer[State])).Gather()
	require.NoError(t, err)
	var served []string
	for _, f := range families {
		served = append(served, f.GetName())
	}
	named := regexp.MustCompile(`\b(assay|process|go)_\w+`).FindAllString(string(rules), -1)
	require.NotEmpty(t, named)
	require.Subset(t, served, named)
}

func TestAlertsWithPromtool(t *testing.T) {
	trials.Integration(t, "needs promtool")
	if _, err := exec.LookPath("promtool"); err != nil && os.Getenv("CI") != "true" {
		t.Skip("NOT TESTED: the canary's alert rules: promtool is not installed")
	}
	for verb, file := range map[string]string{"check": alertsFile, "test": "testdata/alerts_test.yaml"} {
		require.FileExists(t, file) // so that go test's cache notices a change
		out, err := exec.CommandContext(t.Context(), "promtool", verb, "rules", file).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}
