//go:build unix

package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/findings"
)

func TestFindingsAreListed(t *testing.T) {
	for _, args := range []string{"findings", "findings show nats-6888"} {
		r := runCLI(t, strings.Fields(args)...)
		require.Zero(t, r.code, r.stderr)
		require.Contains(t, r.stdout, "2.10.23")
		for line := range strings.Lines(r.stdout) {
			require.LessOrEqual(t, len(line), 81, line)
		}
	}
	var list struct{ Findings []struct{ Name string } }
	require.NoError(t, json.Unmarshal([]byte(runCLI(t, "findings", "--json").stdout), &list))
	require.Contains(t, list.Findings, struct{ Name string }{"nats-6888"})
}

// A finding from a user's YAML file runs with both its bad and its fixed configuration.
func TestUserDefinedFinding(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(commandTestEnv, "no-panic-trigger")
	write := func(fixed string) {
		require.NoError(t, os.WriteFile("mine.yaml", []byte(`title: No flush
kind: setting
run: --nodes 1 --time 3s
plan: {strikes: [{fault: "power:all", at: 1s, for: 1s}]}
shows: [lost-write]
symptom: loss
bad: {target: reference, label: async, run: --set flush=async}
fixed: {target: reference, label: other, run: --set flush=`+fixed+`}
`), 0o644))
	}
	write("sync")
	r := runCLI(t, "findings", "run", "mine.yaml", "--seeds", "2", "--seed", "1")
	require.Equal(t, judge.ExitValid, r.code, r.stdout+r.stderr)
	require.Regexp(t, `(?s)^seed 1\n.*power n1.*lost-write.*assay show runs/.*\nasync: loss in \d of \d; other: 0 of 2.*\nAS STATED\n$`, r.stdout)
	require.FileExists(t, filepath.Join("runs", "plans", "mine-bad.yaml"))

	write("async")
	r = runCLI(t, "findings", "run", "mine.yaml", "--seeds", "2", "--seed", "1", "--side", "fixed", "--json")
	require.Equal(t, judge.ExitInvalid, r.code, r.stdout+r.stderr)
	var res findingsResult
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &res))
	require.Nil(t, res.Findings[0].Bad)
	require.Contains(t, res.Findings[0].Why, "other shows it too")
}

func TestFindingsViolationOutranksAnError(t *testing.T) {
	var res findingsResult
	res.add(&findings.Result{Exit: judge.ExitError})
	res.add(&findings.Result{Exit: judge.ExitInvalid})
	require.Equal(t, judge.ExitError, res.Exit)
	res.add(&findings.Result{Exit: judge.ExitInvalid, Violations: make([]findings.Violation, 1)})
	res.add(&findings.Result{Exit: judge.ExitError})
	require.Equal(t, judge.ExitInvalid, res.Exit)
}
