package cli

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

func TestRunAndCheckReportRuleCounts(t *testing.T) {
	t.Chdir(t.TempDir())
	var ran, checked judge.Summary
	r := runCLI(t, "run", "--nemesis", "none", "--time", "1s", "--seed", "1", "--keep", "always", "--json")
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &ran), r.stderr)
	require.NotEmpty(t, ran.Rules)
	require.Equal(t, "election-safety", ran.Rules[0].Rule)
	require.Positive(t, ran.Rules[0].Checked)

	r = runCLI(t, "check", "--json", ran.Run)
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &checked), r.stderr)
	require.Equal(t, ran.Rules, checked.Rules)
}
