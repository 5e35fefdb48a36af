package assaytest_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/testing/trials"
)

// lossySpec loses the messages of a leader that has no follower, which the configuration allows.
func lossySpec() experiment.Spec {
	plan := harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "wipe:leader", At: time.Second, For: time.Second}}}
	return experiment.Spec{Mode: "dledger", Nodes: 1, Plan: experiment.PlanFile{Plan: &plan}, Time: 4 * time.Second, Rate: 50, Seed: 1}
}

// staleSpec lets an isolated leader serve stale reads, which is no anomaly in isr mode.
func staleSpec() experiment.Spec {
	return experiment.Spec{
		Mode: "isr", Time: 12 * time.Second, Clients: 200, Seed: 3,
		Options: map[string]string{"min.insync.replicas": "2", "flush.messages": "1"},
		Nemesis: []string{"partition:leader/alone/with-clients"},
	}
}

func TestFailureStartsWithItsCause(t *testing.T) {
	trials.Integration(t, "runs an experiment for each cause")
	type options = []assaytest.Option
	quiet := experiment.Spec{Nemesis: []string{"none"}, Mode: "dledger", Time: 2 * time.Second, Seed: 1}
	gated := lossySpec()
	gated.Gate.FailOn = []string{"lost"}
	for name, c := range map[string]struct {
		spec    experiment.Spec
		options options
		want    string
	}{
		"loss":         {lossySpec(), nil, `the guarantee allows .* \d+ acknowledged \([1-9]\d* lost.* \d+ messages were lost: .* PERMITTED \(exit 4\)`},
		"gate":         {gated, options{assaytest.AllowPermitted()}, `the gate failed: \d+ lost-write.* --fail-on lost failed.* \d+ messages were lost`},
		"stale":        {staleSpec(), options{assaytest.RequireLinearizable()}, `the gate failed: not linearizable.* missed message .* INVALID \(exit 3\)`},
		"allowed-loss": {lossySpec(), options{assaytest.RequireLinearizable(), assaytest.AllowPermitted()}, `the gate failed: not linearizable`},
		"no-loss":      {quiet, options{assaytest.ExpectLoss()}, `no acknowledged message was lost`},
		"untested":     {quiet, options{assaytest.RequireTested()}, `a part .* Not tested .*crash recovery.* \(try Nemesis: \[\]string\{"standard"\}`},
		"no-violation": {lossySpec(), options{assaytest.ExpectLoss(), assaytest.ExpectInvalid()}, `no guarantee was violated`},
		"gate-passed":  {quiet, options{assaytest.RequireLinearizable(), assaytest.ExpectInvalid()}, `no guarantee was violated`},
	} {
		t.Run(name, func(t *testing.T) {
			if isChild() {
				assaytest.Run(t, c.spec, c.options...)
				return
			}
			store := t.TempDir()
			out := failureOf(t, childCommand(t, store))
			require.Regexp(t, `^(--- FAIL: \S+ \S+ )+message_test.go:\d+: assay: seed \d: `+c.want, strings.Join(strings.Fields(out), " "))
			paths := regexp.MustCompile(`Report +(\S+)\n +Replay .*\n +Repeat +ASSAY_SEED=\d go test -run '\^TestFailureStartsWithItsCause\$/\^` +
				name + `\$' .*-count=1 github.com/assay-project/assay/assaytest\n`).FindStringSubmatch(out)
			require.NotNil(t, paths, out)
			require.FileExists(t, paths[1])
			require.Equal(t, name == "loss", strings.Contains(out, "assaytest.AllowPermitted()"), out)
			if name == "loss" {
				require.Contains(t, out, "Evidence    assay show "+filepath.Dir(paths[1])+" --incident 1\n")
			}
			require.NotRegexp(t, `V[A-Z]{2}-\d`, out)
			for line := range strings.Lines(out) {
				isCommand, isVerdict := strings.Contains(line, store) || strings.Contains(line, "go test"), strings.Contains(line, " (exit ")
				if !isCommand && !isVerdict { // those are never wrapped
					require.LessOrEqual(t, len(line), 130, line)
				}
			}
		})
	}
}

func TestOptionsAcceptWhatTheyExpect(t *testing.T) {
	t.Setenv(assaytest.StoreEnv, t.TempDir())
	require.Equal(t, "permitted", assaytest.Run(t, lossySpec(), assaytest.ExpectLoss()).Summary.Verdict)
	gated := assaytest.Run(t, lossySpec(), assaytest.RequireLinearizable(), assaytest.ExpectInvalid()).Summary
	require.Equal(t, checker.NotLinearizable, gated.Linearizability.Result)
	require.Equal(t, "permitted", gated.Gate.Verdict)
}

func TestReplayAppliesTheGate(t *testing.T) {
	if isChild() {
		assaytest.Run(t, staleSpec(), assaytest.RequireLinearizable())
		return
	}
	trials.Integration(t, "runs many simulations")
	store := t.TempDir()
	replay := regexp.MustCompile(`(ASSAY_REPLAY=\S+) go test`).FindStringSubmatch(failureOf(t, childCommand(t, store)))
	require.NotNil(t, replay)
	cmd := childCommand(t, store)
	cmd.Env = append(cmd.Env, replay[1])
	out := failureOf(t, cmd)
	require.Contains(t, out, ": the gate failed: not linearizable")
	require.Contains(t, out, "assay: replay of")
}

func TestErrorSaysWhatToWrite(t *testing.T) {
	const catalogHint = "pass assaytest.With(systems.Catalog())"
	for name, c := range map[string]struct {
		spec experiment.Spec
		want string
	}{
		"target":  {experiment.Spec{Target: "redis"}, catalogHint},
		"version": {experiment.Spec{Target: "kafka@4.4.0", Env: "docker"}, catalogHint},
		"file":    {experiment.Spec{Target: "my/broker.yaml"}, catalogHint},
		"typo":    {experiment.Spec{Target: "referenec"}, "did you mean reference?"},
		"mode":    {experiment.Spec{Mode: "dleger"}, "did you mean dledger?"},
		"option": {
			experiment.Spec{Mode: "isr", Options: map[string]string{"min.insync.replica": "2"}},
			`mode isr has no option "min.insync.replica"; did you mean min.insync.replicas?`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			if isChild() {
				assaytest.Run(t, c.spec)
				return
			}
			require.Contains(t, strings.Join(strings.Fields(failureOf(t, childCommand(t, t.TempDir()))), " "), c.want)
		})
	}
}

func TestFailedRunIsAnArtifact(t *testing.T) {
	if isChild() {
		assaytest.Run(t, experiment.Spec{Nemesis: []string{"none"}, Time: time.Second}) // a passing run is not kept
		assaytest.Run(t, lossySpec())
		return
	}
	countReports := func(dir string) (n int) {
		require.NoError(t, filepath.WalkDir(dir, func(_ string, d os.DirEntry, err error) error {
			if err == nil && d.Name() == "report.html" {
				n++
			}
			return err
		}))
		return n
	}
	output := t.TempDir()
	out := failureOf(t, childCommand(t, "", "-test.artifacts", "-test.outputdir="+output))
	require.Contains(t, out, "Report      "+filepath.Join(output, "_artifacts"))
	require.Equal(t, 1, countReports(output))

	output, store := t.TempDir(), t.TempDir()
	out = failureOf(t, childCommand(t, store, "-test.artifacts", "-test.outputdir="+output))
	require.Contains(t, out, "Report      "+store)
	require.Equal(t, 1, countReports(output), "the artifact directory gets a copy")
}
