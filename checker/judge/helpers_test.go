package judge_test

import (
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// historyBuilder builds a history with one op per millisecond.
type historyBuilder struct{ h histories.History }

func (b *historyBuilder) add(op histories.Op) int64 {
	op.Index = int64(len(b.h))
	op.Time = op.Index * 1e6
	b.h = append(b.h, op)
	return op.Index
}

// op adds an operation: an invocation and a completion.
func (b *historyBuilder) op(typ histories.Type, process int, f string, change func(*histories.Op)) {
	inv := histories.New(histories.Invoke, process, f)
	inv.From = 0
	done := inv
	done.Type = typ
	change(&done)
	inv.Part, inv.Node, inv.Value, inv.From = done.Part, done.Node, done.Value, done.From
	b.add(inv)
	b.add(done)
}

func (b *historyBuilder) send(typ histories.Type, value, offset int64) {
	b.op(typ, int(value), histories.Send, func(op *histories.Op) { op.Value, op.Offset = value, offset })
}

// read adds a read of values from offset 0 on.
func (b *historyBuilder) read(f, node string, process int, values ...int64) {
	b.op(histories.OK, process, f, func(op *histories.Op) {
		op.Node, op.HW = node, int64(len(values))
		for i, v := range values {
			op.Msgs = append(op.Msgs, histories.Message{Offset: int64(i), Value: v})
		}
	})
}

func (b *historyBuilder) nemesis(f, fault, nodes, effect string) {
	op := histories.New(histories.Info, histories.NemesisProcess, f)
	op.Fault, op.Node, op.Effect = fault, nodes, effect
	b.add(op)
}

// wipeAndPromote adds the loss of the leader's disk, and a forced promotion of another node.
func (b *historyBuilder) wipeAndPromote(leader, next string, epoch int64) {
	b.nemesis(histories.Inject, "wipe:leader", leader, "")
	b.nemesis(histories.Note, histories.NotePromote, next, promotionText(histories.Promote{Epoch: epoch, Forced: true}))
	b.nemesis(histories.Heal, "wipe:leader", leader, "wiped")
	b.nemesis(histories.Note, histories.NoteCaughtUp, leader, "")
}

func (b *historyBuilder) setLastError(text string) { b.h[len(b.h)-1].Err = text }

// validHistory returns a conclusive history: two messages, final reads and scans, and a fault with
// an effect.
func validHistory() *historyBuilder {
	b := &historyBuilder{}
	b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
	b.send(histories.OK, 10, 0)
	b.nemesis(histories.Inject, "kill", "n1", "")
	b.send(histories.OK, 11, 1)
	b.nemesis(histories.Heal, "kill", "n1", "n1 killed")
	b.nemesis(histories.Note, histories.NoteRecovery, "", "well after 1s")
	b.nemesis(histories.Note, histories.NoteLeader, "n1", "")
	b.read(histories.Final, "n1", 1000, 10, 11)
	b.read(histories.Scan, "n1", 1001, 10, 11)
	b.read(histories.Scan, "n2", 1002, 10, 11)
	return b
}

// stubChecker is a checker that returns a fixed result.
type stubChecker checker.Result

func (stubChecker) Name() string { return "stub" }

// FollowsLoss returns the classes that the built-in checkers declare as consequences of a loss.
func (stubChecker) FollowsLoss() []checker.Class {
	return []checker.Class{
		checker.Nonlinearizable, checker.StaleRead, checker.InconsistentOffsets, checker.RolledBackRead, checker.PollSkip,
		checker.NonmonotonicPoll, checker.ReplicaDivergence,
	}
}

func (s stubChecker) Check(context.Context, histories.Reader) checker.Result {
	return checker.Result(s)
}

var (
	reportsValid     = stubChecker{Verdict: checker.Valid}
	reportsUnknown   = stubChecker{Reason: "out of time"}
	reportsDuplicate = stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{{Class: checker.Duplicate, Witnesses: []int64{1}, Explanation: "twice"}}}
	reportsPhantom   = stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{{Class: checker.Phantom, Explanation: "never sent"}}}
)

// retryingConfig returns a configuration that allows duplicates, regardless of faults.
func retryingConfig() *promise.Config {
	c := promise.Default(promise.MasterSlave, 2)
	c.Retries, c.Idempotence = 3, false
	return &c
}

// logRules returns the rules of the log workload, with the given checkers in place of its own.
func logRules(checkers ...checker.Checker) func(contract.Terms) judge.Rules {
	return func(contract.Terms) judge.Rules {
		return judge.Rules{
			Checkers: checkers,
			Evidence: judge.Evidence{Load: []string{histories.Send, histories.Poll}, Acknowledged: []string{histories.Send}},
		}
	}
}

func judgeWith(in judge.Input, checkers ...checker.Checker) judge.Judgement {
	in.Rules = logRules(checkers...)
	return judge.Judge(context.Background(), in)
}

// promotionText returns the text with which history format 1 records a promotion of n2.
func promotionText(p histories.Promote) string { return histories.NewPromoteNote(0, "n2", p).Effect }

// ignoringCoverage returns the verdict that the anomalies alone give, for a history that is too short to
// have enough load or effective faults.
func ignoringCoverage(j judge.Judgement) judge.Judgement {
	isOtherReason := func(r judge.Reason) bool { return r != judge.ReasonTooLittleLoad && r != judge.ReasonNoFaultEffect }
	if j.Exit == judge.ExitUnknown && len(j.Anomalies) > 0 && !slices.ContainsFunc(j.Reasons, isOtherReason) {
		j.Exit, j.Unknown, j.Reasons = judge.ExitPermitted, nil, nil
	}
	return j
}
