package harness_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/log"
)

// runSteps runs one episode, and checks the history against a guarantee without exemptions.
func runSteps(t *testing.T, c harness.Cluster, steps ...string) (r runResult, j judge.Judgement) {
	text := "strikes: [{episode: 1, " + strings.Join(steps, "}, {episode: 1, ") + "}]"
	plan, err := builtinFaults(t).ReadPlan(strings.NewReader(text), time.Minute)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		n, err := builtinFaults(t).New(plan)
		require.NoError(t, err)
		r = run(t.Context(), t, c, "none", func(x *harness.Test) { x.Nemesis = n })
	})
	require.NoError(t, r.err)
	return r, judge.Judge(t.Context(), judge.Input{History: r.h, Rules: log.Judging, Promise: contract.Promise{Groups: 1, Copies: 1}})
}

func TestServeExposesLatentDamage(t *testing.T) {
	// n3 has the right log, but skips an old record in responses to consumers, as with a bad index.
	damaged := fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
		if op.Node == "n3" && (op.F == histories.Poll || op.F == histories.Final) {
			op.Msgs = slices.DeleteFunc(op.Msgs, func(m histories.Message) bool { return m.Offset == 5 })
		}
		return op, err
	}}
	const (
		kill     = "fault: kill, nodes: n3, at: 5s, for: 1s"
		serve    = "fault: serve, at: 6s, when: recovered, for: 1s"
		transfer = "fault: transfer, nodes: n3, at: 6s, when: recovered, for: 1s"
		back     = "fault: transfer, nodes: n1, at: 8s, for: 1s"
	)
	_, j := runSteps(t, fakecluster.NewElected(damaged, 3), kill)
	require.Empty(t, j.Anomalies, "the damage is latent")
	_, j = runSteps(t, fakecluster.NewElected(damaged, 3), kill, transfer, back)
	require.Empty(t, j.Anomalies, "a leader change alone does not expose it")
	_, j = runSteps(t, fakecluster.NewElected(fakecluster.Options{}, 3), kill, serve, back)
	require.Empty(t, j.Anomalies, "an intact replica is not accused")
	r, j := runSteps(t, fakecluster.NewElected(damaged, 3), kill, serve, back)
	require.Equal(t, judge.ExitInvalid, j.Exit)
	require.Regexp(t, `n3 is the leader. \d{3} messages reread`, r.injections()[1].Effect)
}

func TestClientsReadBeforeAnyNewWrite(t *testing.T) {
	r, j := runSteps(t, fakecluster.NewElected(fakecluster.Options{}, 3), `fault: "kill:all", at: 2s, for: 1s, reads_first: 2s`)
	require.Equal(t, judge.ExitValid, j.Exit)
	healed := histories.EventsOf(r.h).Strikes[0].To
	var readMessages int
	for inv, done := range histories.Pairs(r.h) {
		if done == nil || done.Time < healed || done.Type != histories.OK {
			continue
		}
		if inv.F == histories.Send {
			require.Greater(t, readMessages, 10)
			require.GreaterOrEqual(t, time.Duration(inv.Time-healed), 2*time.Second)
			return
		}
		readMessages += len(done.Msgs)
	}
	require.Fail(t, "the writes never resumed")
}
