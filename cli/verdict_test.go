//go:build unix

package cli

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/fixed"
	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/testing/trials"
)

// requireLastLine runs a command and matches the start of its last line. TestClusterControlCommands
// and TestUserDefinedFinding cover the verdicts of cluster checks and findings.
func requireLastLine(t *testing.T, args, pattern string) {
	t.Helper()
	t.Run(args, func(t *testing.T) {
		r := runCLI(t, strings.Fields(args)...)
		require.Regexp(t, `\n`+pattern+`.*\n$`, r.stdout, r.stderr)
	})
}

func TestCheckPrintsVerdictLast(t *testing.T) {
	t.Chdir(filepath.Dir(writeLostWriteHistory(t)))
	for name, text := range map[string]string{
		"sent": "id\na\nb\nc\n", "read": "id\na\nc\n", "stale.edn": staleReadHistory, "open.log": "0 :invoke :add 1\n",
		"both.csv": "event,id\nsent,a\nsent,b\nread,b\n",
	} {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o644))
	}
	for _, args := range []string{"lossy.jsonl", "stale.edn", "both.csv", "--sent sent --read read --html page"} {
		requireLastLine(t, "check "+args, `INVALID \(exit 3\)`)
	}
	requireLastLine(t, "check open.log --as set", `UNKNOWN \(exit 2\)`)
}

func TestRunsPrintVerdictLast(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("plan.yaml", []byte(`strikes: [{fault: "power:all", at: 1s, for: 1s}]`), 0o644))
	const (
		flags     = " --nodes 1 --set preset=vendor --time 3s --plan plan.yaml --seed 2"
		permitted = `PERMITTED \(exit 4\)`
	)
	requireLastLine(t, "run"+flags, permitted)
	runs, err := filepath.Glob("runs/*")
	require.NoError(t, err)
	require.Len(t, runs, 1)
	require.NoError(t, os.Rename(runs[0], "saved"))
	requireLastLine(t, "check saved", permitted)
	requireLastLine(t, "replay saved --trace", `(REPRODUCED \(exit 0|DIVERGED \(exit 2)\)`)   // depends on the machine
	requireLastLine(t, "shrink saved --within 5s", `(PERMITTED \(exit 4|UNKNOWN \(exit 2)\)`) // a shrunk run may have too little load
	requireLastLine(t, "run --seeds 2"+flags, permitted)
	requireLastLine(t, "compare --set-a flush=async --set-b flush=sync"+flags, `PERMITTED \(exit 0\)`)
	requireLastLine(t, "matrix --rows VMS-04", `1 row: 1 pass`)
}

func TestReplayVerdict(t *testing.T) {
	for _, c := range []struct {
		replay  replay.Result
		verdict string
		exit    int
	}{
		{replay.Result{Exact: true, Runs: 2, Identical: 2}, "REPRODUCED", 0},
		{replay.Result{Exact: true, Runs: 2, Identical: 1, Same: 2}, "DIVERGED: same outcome, but not byte-identical", 2},
		{
			replay.Result{Exact: true, Runs: 2, Same: 2, OtherBuild: true},
			"DIVERGED: same outcome, but not byte-identical (recorded by another build)", 2,
		},
		{replay.Result{Exact: true, Runs: 2, Until: 1}, "DIVERGED: not byte-identical", 2},
		{replay.Result{Runs: 2, Same: 2}, "REPRODUCED", 0},
		{replay.Result{Runs: 2, Same: 1}, "DIVERGED: the outcome differs in 1 of 2 replays", 2},
		{replay.Result{Runs: 1, Same: 1, Interrupted: true}, "INTERRUPTED", 2},
	} {
		verdict, exit := replayVerdict(&c.replay, 2)
		require.Equal(t, c.verdict, verdict+divergenceReason(&c.replay, exit))
		require.Equal(t, c.exit, exit)
	}
}

// failsBeforeVersion2 stands in for `assay run --json --seed N`.
const failsBeforeVersion2 = `#!/bin/sh
case "$*" in
*@2.0.0*) echo '{"seed":'$4',"verdict":"valid","exit":0,"ops":{"ok":1}}' ;;
*) echo '{"seed":'$4',"verdict":"invalid","exit":3,"ops":{"ok":1},"anomalies":[{"class":"lost-write"}]}'; exit 3 ;;
esac
`

func TestFixedAndBisectPrintVerdictLast(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("program", []byte(failsBeforeVersion2), 0o755))
	requireLastLine(t, "fixed --bad program --good program --seed 1", `not fixed: `)

	var out bytes.Buffer
	a := &app{stdout: &out, stderr: &out}
	a.catalog.Targets = []*target.Target{{Name: "near", Server: installedServer{}}}
	f := bisectFlags{target: "near", search: fixed.Search{Versions: []string{"1.0.0", "2.0.0"}, Confidence: 0.9, MaxRuns: 50}}
	require.NoError(t, a.bisect(t.Context(), &f, fixed.Series{Program: "./program", Jobs: 1}), &out)
	require.Regexp(t, `\n.*2\.0\.0.* \(confidence 0.9, \d+ runs\)\n$`, out.String())
}

// installedServer is a server that needs no download.
type installedServer struct{ target.Server }

func (installedServer) Fetch(context.Context, target.Wanted, io.Writer) (target.Location, error) {
	return target.Location{}, nil
}
