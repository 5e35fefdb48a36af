package assaytest_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

const fakeEnv, realTimeFakeEnv = "fake", "real-time-fake"

func newFake() *fakecluster.Cluster {
	return fakecluster.New(fakecluster.Options{Latency: time.Millisecond}, 3)
}

// withFake adds the fake environments, which have this cluster, and the register workload.
func withFake(cluster harness.Cluster) assaytest.Option {
	c := experiment.Standard()
	c.Workloads, c.Targets[0].Functions = append(c.Workloads, experiment.RegisterWorkload()), nil
	for _, name := range []string{fakeEnv, realTimeFakeEnv} {
		c.Environments = append(c.Environments, experiment.Environment{
			Name: name, Virtual: name == fakeEnv,
			New: func(experiment.ClusterConfig) (harness.Cluster, func() error, error) { return cluster, nil, nil },
		})
	}
	return assaytest.With(c)
}

// unwrapped returns a test's output on one line.
func unwrapped(output string) string { return strings.Join(strings.Fields(output), " ") }

// However a script fails, its fault is healed, the final reads follow, and the message names the saved run.
func TestFailedScriptSavesTheRun(t *testing.T) {
	type stage = *assaytest.Stage
	for name, c := range map[string]struct {
		fail      func(t *testing.T, s stage)
		want      string
		continues bool // the rest of the test runs
	}{
		"fatal":   {fail: func(t *testing.T, _ stage) { t.Fatal("oops") }, want: "an assertion failed"},
		"require": {fail: func(t *testing.T, _ stage) { require.Fail(t, "oops") }, want: "an assertion failed"},
		"assert":  {fail: func(t *testing.T, _ stage) { assert.Fail(t, "oops") }, want: "an assertion failed", continues: true},
		"crash":   {fail: func(*testing.T, stage) { panic("oops") }, want: "it panicked: oops"},
		"blocked": {fail: func(*testing.T, stage) { select {} }, want: "the run ended before the script did"},
		"leak": {
			fail: func(*testing.T, stage) { go time.Sleep(time.Hour) }, want: "it may have left a goroutine behind", continues: true,
		},
		"timeout": {
			fail: func(_ *testing.T, s stage) { s.Await("new-leader", "n1") },
			want: `script_failure_test.go:\d+: waited \S+ for the state new-leader of n1. Last seen: leader n1, in sync n1,n2, behind n3; ` +
				`n1 is leader in epoch \d; n2 is follower in epoch \d; n3 does not respond. Active faults: kill n3`,
		},
		"unknown state":  {fail: func(_ *testing.T, s stage) { s.Await("happy") }, want: `unknown state "happy"`},
		"no old leader":  {fail: func(_ *testing.T, s stage) { s.Await("new-leader") }, want: "takes one node: the old leader"},
		"not healed":     {fail: func(_ *testing.T, s stage) { s.Await("recovered") }, want: "these are active: kill n3"},
		"unknown fault":  {fail: func(_ *testing.T, s stage) { s.Inject("kil") }, want: `unknown fault "kil"`},
		"unknown node":   {fail: func(_ *testing.T, s stage) { s.Inject("kill", "n7") }, want: `unknown node "n7"`},
		"node is down":   {fail: func(_ *testing.T, s stage) { s.Inject("kill", "n3") }, want: "fault kill: n3 is down"},
		"role and node":  {fail: func(_ *testing.T, s stage) { s.Inject("kill:leader", "n2") }, want: "remove the role"},
		"trigger":        {fail: func(_ *testing.T, s stage) { s.Inject("kill@led") }, want: "cannot use a trigger"},
		"request":        {fail: func(_ *testing.T, s stage) { s.Inject("hold/Produce") }, want: "needs a plan instead of a script"},
		"unsupported":    {fail: func(_ *testing.T, s stage) { s.Inject("reassign") }, want: "fault reassign: .*not supported"},
		"unsafe":         {fail: func(_ *testing.T, s stage) { s.Inject("promote", "n2") }, want: "rejected .promote:follower forces"},
		"other workload": {fail: func(_ *testing.T, s stage) { _, _ = s.Get("n1", 1) }, want: "needs the register workload"},
		"other node": {
			fail: func(_ *testing.T, s stage) { _, _ = s.Send("n2") }, want: "the send was meant for n2, but the target's client used n1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if isChild() {
				useLeader := func(op histories.Op, err error) (histories.Op, error) {
					if op.F == histories.Send {
						op.Node = "n1"
					}
					return op, err
				}
				cluster := fakecluster.New(fakecluster.Options{Latency: time.Millisecond, Unsafe: true, Mangle: useLeader}, 3)
				assaytest.Run(t, assaytest.Spec{Env: fakeEnv, Seed: 1, Rate: 10}, withFake(cluster), assaytest.Script(func(s stage) {
					s.Inject("kill", "n3")
					c.fail(t, s)
				}))
				t.Log("the test continued")
				return
			}
			t.Parallel()
			store := t.TempDir()
			out := unwrapped(failureOf(t, childCommand(t, store)))
			require.Regexp(t, `assay: seed \d+: the script failed: .*`+c.want, out)
			require.Equal(t, c.continues, strings.Contains(out, "the test continued"), out)
			require.NotContains(t, out, "Replay")

			reports, err := filepath.Glob(filepath.Join(store, "2*", histories.ReportFile))
			require.NoError(t, err)
			require.Len(t, reports, 1)
			require.Contains(t, out, "Report "+reports[0])
			h, _, err := histories.ReadFile(filepath.Join(filepath.Dir(reports[0]), histories.HistoryFile))
			require.NoError(t, err)
			events := histories.EventsOf(h)
			require.True(t, events.Strikes[0].Healed())
			if name == "blocked" { // that is a harness error, which ends the run
				return
			}
			require.Empty(t, events.Recovery().Err)
			require.True(t, slices.ContainsFunc(h, func(op histories.Op) bool { return op.F == histories.Scan && !op.IsInterimScan() }))
		})
	}
}

func TestScriptFailureIsSavedWithTheRun(t *testing.T) {
	if isChild() {
		assaytest.Run(t, assaytest.Spec{Seed: 1, Rate: 50}, assaytest.Script(func(*assaytest.Stage) { panic("oops") }))
		return
	}
	t.Parallel()
	store := t.TempDir()
	require.Contains(t, failureOf(t, childCommand(t, store)), "TestScriptFailureIsSavedWithTheRun.func1", "the stack")
	runs, err := filepath.Glob(filepath.Join(store, "2*"))
	require.NoError(t, err)
	res, err := experiment.Standard().Judge(t.Context(), runs[0], experiment.JudgeOptions{})
	require.NoError(t, err)
	require.Contains(t, strings.Join(res.Warnings, "\n"), "failure of the test's script: it panicked: oops")
}

func TestScriptRejectsOtherFaults(t *testing.T) {
	if isChild() {
		assaytest.Run(t, assaytest.Spec{Nemesis: []string{"kill"}}, assaytest.Script(func(*assaytest.Stage) {}))
		return
	}
	t.Parallel()
	require.Contains(t, unwrapped(failureOf(t, childCommand(t, t.TempDir()))), "the script chooses the faults, so omit Nemesis")
}

// In real time, a blocked script does not keep its fault from being healed before the test's deadline.
func TestBlockedScriptIsAbandonedBeforeTheDeadline(t *testing.T) {
	if isChild() {
		cluster := newFake()
		t.Cleanup(func() { t.Log("unhealed:", len(cluster.Hurt())) })
		assaytest.Run(t, assaytest.Spec{Env: realTimeFakeEnv, Seed: 1}, withFake(cluster), assaytest.Script(func(s *assaytest.Stage) {
			s.Inject("kill", "n3")
			select {}
		}))
		return
	}
	trials.Integration(t, "waits for a timeout")
	t.Parallel()
	out := unwrapped(failureOf(t, childCommand(t, t.TempDir(), "-test.timeout=24s")))
	for _, want := range []string{"the run ended before the script did", "-timeout of go test was about to expire", "Report ", "unhealed: 0"} {
		require.Contains(t, out, want)
	}
}

func TestScriptCanSkipAndHealInCleanup(t *testing.T) {
	var skipping *testing.T
	t.Run("skip", func(t *testing.T) {
		skipping = t
		assaytest.Run(t, assaytest.Spec{Env: fakeEnv, Seed: 1}, withFake(newFake()), assaytest.Script(func(s *assaytest.Stage) {
			t.Cleanup(s.Inject("kill", "n3"))
			time.Sleep(time.Second)
			t.Skip("the parent test checks that this ends the test")
		}))
		t.Error("the test continued")
	})
	require.True(t, skipping.Skipped())
}
