package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// isolatedLeader keeps some clients with a leader that has lost the other nodes. With this many
// clients, a stale read does not depend on the schedule, which differs between builds.
const isolatedLeader = " --time 12s --clients 200 --nemesis partition:leader/alone/with-clients --seed 3"

func TestStaleLeaderIsValidButNotLinearizable(t *testing.T) {
	store, junit := t.TempDir(), filepath.Join(t.TempDir(), "junit.xml")
	args := strings.Fields("run --mode isr --set min.insync.replicas=2 --set flush.messages=1 --fail-on any --keep always" + isolatedLeader)
	r := runCLI(t, append(args, "--store", store, "--junit", junit)...)
	require.Equal(t, 0, r.code, r.stdout+r.stderr)
	text := strings.Join(strings.Fields(r.stdout), " ")
	require.Contains(t, text, "History not linearizable, which is not guaranteed")
	details := strings.Join(strings.Fields(runCLI(t, "show", savedRunOf(t, r.stdout)).stdout), " ")
	require.Regexp(t, `linearizable: no, and not guaranteed; [\d,]+ operations checked \([\d,]+ outside the guarantee\), \S+ by Porcupine`, details)
	require.Contains(t, details, "and missed message")
	require.Contains(t, text, "add --fail-on nonlinearizable")
	require.NotContains(t, text, "no anomalies")

	runs, err := filepath.Glob(filepath.Join(store, "2*"))
	require.NoError(t, err)
	for file, want := range map[string]string{
		junit: `<property name="linearizability.result" value="no">`,
		filepath.Join(runs[0], histories.ReportFile): `id="witness"`,
	} {
		b, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Contains(t, string(b), want)
		require.NotContains(t, string(b), "no anomalies")
		require.Equal(t, file != junit, strings.Contains(string(b), "Porcupine visualization"))
	}

	r = runCLI(t, "check", runs[0], "--fail-on", "nonlinearizable", "--json")
	require.Equal(t, 3, r.code)
	var s judge.Summary
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &s))
	require.Equal(t, "valid", s.Gate.Verdict)
	require.Equal(t, checker.NotLinearizable, s.Linearizability.Result)
	require.Len(t, s.Linearizability.Witness.Witnesses, 4)
}

// These are the results in the table of docs/broker.md.
func TestModesUnderIsolatedLeader(t *testing.T) {
	trials.Integration(t, "many simulations")
	for flags, want := range map[string]string{
		"--mode master-slave,dledger,isr":                                                                    `yes +yes +no \*\n  guaranteed +yes +yes +no`,
		"--mode dledger --set-a read=lease --set-b read=local":                                               `yes +no \*\n  guaranteed +yes +no`,
		"--mode master-slave --set failover=controller --set-a all-ack=true --set-b all-ack=false --seeds 2": `no +no\n`,
	} {
		r := runCLI(t, strings.Fields("compare "+flags+isolatedLeader+" --store "+t.TempDir())...)
		require.Equal(t, 0, r.code, r.stdout+r.stderr)
		require.Regexp(t, `\nLinearizable +`+want, r.stdout, flags)
	}
}

// An exemption that begins only after the run, such as for a periodic rebalance, does not count.
func TestLinearizabilityIsGuaranteedWithoutFaults(t *testing.T) {
	r := runCLI(t, "run", "--nemesis", "none", "--mode", "isr", "--time", "2s", "--seed", "1", "--store", t.TempDir())
	require.Regexp(t, `(?s)reads\s+are\s+linearizable\s+under\s+these\s+faults\n.*History +linearizable`, r.stdout)
}

func TestLogsCannotBeGatedOnLinearizability(t *testing.T) {
	r := runCLI(t, "check", "--sent", "../docs/examples/sent.csv", "--read", "../docs/examples/read.jsonl", "--fail-on", "Nonlinearizable")
	require.Equal(t, 1, r.code)
	require.Contains(t, r.stderr, "needs a history")
}

const staleLeader = "run --mode isr --set min.insync.replicas=2 --set flush.messages=1 --fail-on nonlinearizable" + isolatedLeader

func TestRetentionDoesNotHideAStaleRead(t *testing.T) {
	r := runCLI(t, strings.Fields(staleLeader+" --set retention.ms=2000 --set segment.bytes=4096 --store "+t.TempDir())...)
	require.Equal(t, 3, r.code, r.stdout+r.stderr)
	require.Regexp(t, `acknowledged \([\d,]+ removed\)`, r.stdout)
	require.Contains(t, r.stdout, "History     not linearizable")
}

func TestShrinkKeepsAGatedViolation(t *testing.T) {
	trials.Integration(t, "shrinks a run")
	r := runCLI(t, strings.Fields(staleLeader+" --json --store "+t.TempDir())...)
	var s judge.Summary
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &s))
	r = runCLI(t, "shrink", s.Run)
	require.Equal(t, 3, r.code, r.stdout+r.stderr)
	require.Contains(t, r.stdout, "History     not linearizable")
}
