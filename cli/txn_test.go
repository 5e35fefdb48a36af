package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/testing/trials"
)

func TestTransactionsSurviveCoordinatorFailure(t *testing.T) {
	const common = "run --workload txn --set churn=4s --time 12s --interval 5s --rate 30 --seed 1 "
	for _, flags := range []string{
		"--mode master-slave --set replication=sync --set protocol=cooperative --nemesis pause:txn-coordinator",
		"--mode dledger --set transaction.version=1 --nemesis power:txn-coordinator",
		"--mode isr --set min.insync.replicas=2 --set protocol=consumer --nemesis kill:txn-coordinator",
	} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			r := runCLI(t, append(strings.Fields(common+flags), "--keep", "always", "--store", t.TempDir())...)
			require.Zero(t, r.code, r.stdout+r.stderr)
			require.Regexp(t, `transactions:\s+[1-9]\d*\s+committed`, r.stdout)
			requireTotalsAgree(t, r.stdout)
		})
	}
}

// A late EndTxn breaks atomicity only with the old protocol (KAFKA-17754).
func TestLateEndTxnReplaysAndShrinksExactly(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	t.Chdir(t.TempDir())
	flags := strings.Fields("--workload txn --nodes 2 --set aborts=50 --set churn=never --nemesis hold/EndTxn " +
		"--time 20s --interval 4s --rate 60 --seed 1")
	require.Zero(t, runJSON(t, flags...).Exit)
	s := runJSON(t, append(flags, "--set", "transaction.protocol=v1")...)
	require.Equal(t, judge.ExitInvalid, s.Exit, "%+v", s)

	trials.ExactReplay(t, sim.Repeatable().Why)
	r := runCLI(t, "replay", s.Run)
	require.Zero(t, r.code, r.stdout+r.stderr)
	require.Contains(t, r.stdout, "byte-identical")

	r = runCLI(t, "shrink", s.Run, "--json", "--within", "10m")
	require.Equal(t, judge.ExitInvalid, r.code, r.stderr)
	var shrunk shrinkResult
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &shrunk))
	require.Less(t, shrunk.After.Sends, shrunk.Before.Sends)
	require.Equal(t, shrunk.Replays, *shrunk.Reproduced)
}
