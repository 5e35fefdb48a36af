package judge_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// n1 acknowledges offset 2, and offset 4 at 20 s. At 60 s, a node returns offset 2.
func TestCheckpointsLimitOffsetRegressions(t *testing.T) {
	type step = func(*histtest.Builder)
	request := func(second int, f, node string, offset int64, outcome histories.Type) step {
		return func(b *histtest.Builder) {
			op := histories.New(histories.Invoke, len(b.History()), f)
			op.Node, op.Offset = node, offset
			b.At(time.Duration(second) * time.Second).Did(op)
			op.Type = outcome
			b.Did(op)
		}
	}
	commit := func(second int, offset int64) step {
		return request(second, histories.Commit, "n1", offset, histories.OK)
	}
	fault := func(second int, node string, e histories.Event) step {
		return func(b *histtest.Builder) {
			e.Strike = second
			b.At(time.Duration(second) * time.Second).Did(histories.NewInject("fault", e, node))
			heal := histories.NewHeal("fault", second, node)
			heal.Event.Dropped = e.Dropped
			b.Did(heal)
		}
	}
	kill := func(second int, node string) step {
		return fault(second, node, histories.Event{Harm: histories.HarmNone, Traits: histories.Crashes})
	}
	power := func(path string) step {
		dropped := &histories.Dropped{Nodes: []string{"n1"}, Files: []histories.DroppedFile{{Node: "n1", Path: path}}}
		return fault(40, "n1", histories.Event{Harm: histories.HarmUnsynced, Traits: histories.Crashes, Dropped: dropped})
	}
	clockJump := fault(22, "n2", histories.Event{Harm: histories.HarmNone, Traits: histories.ShiftsClock})
	for name, c := range map[string]struct {
		steps   []step
		node    string
		allowed bool
	}{
		"no cause":                          {nil, "n1", false},
		"a competing commit":                {[]step{commit(30, 2)}, "n1", true},
		"an indeterminate competing commit": {[]step{request(30, histories.Commit, "n1", 2, histories.Info), commit(31, 5)}, "n1", true},
		"a delayed duplicate of a commit": {[]step{
			commit(30, 2), request(31, histories.Commit, "n1", 2, histories.Info), request(32, histories.Committed, "n1", 2, histories.OK), commit(33, 5),
		}, "n1", true},
		"a rejected competing commit":        {[]step{request(30, histories.Commit, "n1", 2, histories.Fail)}, "n1", false},
		"an overwritten competing commit":    {[]step{commit(30, 2), commit(31, 5)}, "n1", false},
		"a restart before the flush":         {[]step{kill(24, "n1")}, "n1", true},
		"a restart after the flush":          {[]step{kill(28, "n1")}, "n1", false},
		"a restart before the first flush":   {[]step{kill(21, "n1"), commit(22, 5), kill(30, "n1")}, "n1", true},
		"a restart of a follower":            {[]step{kill(24, "n2")}, "n1", false},
		"a failover before the replication":  {[]step{kill(28, "n1")}, "n2", true},
		"a failover after the replication":   {[]step{kill(36, "n1")}, "n2", false},
		"only the last commit is recent":     {[]step{commit(35, 5), kill(36, "n1")}, "n2", false},
		"the follower was down":              {[]step{kill(25, "n2"), kill(36, "n1")}, "n2", true},
		"the follower's clock jumped":        {[]step{clockJump, kill(36, "n1")}, "n2", true},
		"an early failover without a fault":  {nil, "n2", true},
		"a late failover without a fault":    {[]step{commit(50, 5)}, "n2", false},
		"a power loss drops the offsets":     {[]step{power("config/offsets.json")}, "n1", true},
		"a power loss drops only other data": {[]step{power("log/0")}, "n1", false},
	} {
		b := histtest.New()
		for _, do := range append([]step{commit(0, 2), commit(20, 4)}, c.steps...) {
			do(b)
		}
		request(60, histories.Committed, c.node, 2, histories.OK)(b)
		p := contract.Promise{Permitted: contract.Anytime("why", checker.OffsetRegress)}
		p.Offsets.Checkpoints = &contract.OffsetCheckpoints{
			Flush: 7 * time.Second, Replication: 15 * time.Second, Warmup: 10 * time.Second, File: "offsets",
		}
		for _, class := range []checker.Class{checker.OffsetRegress, checker.Reprocessed} {
			a := newAnomaly(class, nil, []int64{2, 4})
			a.Witnesses = []int64{3, int64(len(b.History()) - 1)}
			got := judgeWith(judge.Input{History: b.History(), Promise: p}, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}})
			require.Equal(t, c.allowed, got.Anomalies[0].Permitted, name)
			require.Equal(t, c.allowed, got.Exit != judge.ExitInvalid, name)
		}
	}
}
