package judge_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/histories"
)

// The operation types of a register workload, which has no sends.
const (
	read  = "read"
	write = "write"
	cas   = "cas"
)

// registerRules requires a successful read and a successful write. It does not count cas as part of
// the workload.
func registerRules(contract.Terms) judge.Rules {
	return judge.Rules{
		Checkers: []checker.Checker{reportsValid},
		Evidence: judge.Evidence{Load: []string{read, write}, Acknowledged: []string{read, write}},
	}
}

func (b *historyBuilder) registerOp(typ histories.Type, process int, f string) {
	b.op(typ, process, f, func(op *histories.Op) { op.Value = int64(process) })
}

// A workload without sends needs no scans, even if the configuration has replication groups.
func TestWorkloadWithoutSendsNeedsNoScans(t *testing.T) {
	b := &historyBuilder{}
	b.registerOp(histories.OK, 1, write)
	b.registerOp(histories.OK, 2, read)
	got := judge.Judge(t.Context(), judge.Input{History: b.h, Rules: registerRules, Promise: contract.Promise{Groups: 2}})
	require.Empty(t, got.Unknown)
	require.Equal(t, judge.ExitValid, got.Exit)
}

// With Evidence.NoEnds, final reads and scans are not required. All other evidence still is.
func TestWorkloadMayWaiveFinalReads(t *testing.T) {
	b := &historyBuilder{}
	b.send(histories.OK, 10, 0)
	check := func(noEnds bool, acked ...string) judge.Judgement {
		return judge.Judge(t.Context(), judge.Input{History: b.h, Promise: contract.Promise{Groups: 2}, Rules: func(contract.Terms) judge.Rules {
			return judge.Rules{Checkers: []checker.Checker{reportsValid}, Evidence: judge.Evidence{Acknowledged: acked, NoEnds: noEnds}}
		}})
	}
	require.Contains(t, check(false, histories.Send).Unknown, "no final read of partition 0")
	got := check(true, histories.Send)
	require.Empty(t, got.Unknown)
	require.Equal(t, judge.ExitValid, got.Exit)
	require.Equal(t, []string{"no poll was acknowledged"}, check(true, histories.Poll).Unknown)
}

// A workload is held to the evidence that it declares, and is never inconclusive for a lack of
// sends.
func TestWorkloadDefinesRequiredEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		build      func(b *historyBuilder)
		wantReason string // empty for a valid run
		ops        histories.OpCounts
	}{
		"writes and reads": {func(b *historyBuilder) {
			b.registerOp(histories.OK, 1, write)
			b.registerOp(histories.OK, 2, read)
			b.registerOp(histories.Fail, 3, read)
			b.registerOp(histories.Info, 4, write)
			b.registerOp(histories.OK, 5, cas)
		}, "", histories.OpCounts{OK: 2, Fail: 1, Info: 1}},
		"no write": {func(b *historyBuilder) {
			b.registerOp(histories.Info, 1, write)
			b.registerOp(histories.OK, 2, read)
		}, "no write was acknowledged", histories.OpCounts{OK: 1, Info: 1}},
		"weak writes only": {func(b *historyBuilder) {
			b.registerOp(histories.Weak, 1, write)
			b.registerOp(histories.OK, 2, read)
		}, "no write was acknowledged", histories.OpCounts{OK: 1, Weak: 1}},
		"no write was tried": {func(b *historyBuilder) { b.registerOp(histories.OK, 2, read) }, "no write was acknowledged", histories.OpCounts{OK: 1}},
		"no read":            {func(b *historyBuilder) { b.registerOp(histories.OK, 2, write) }, "no read was acknowledged", histories.OpCounts{OK: 1}},
		"few writes": {func(b *historyBuilder) {
			b.registerOp(histories.OK, 1, write)
			b.registerOp(histories.OK, 2, read)
			for p := range 200 {
				b.registerOp(histories.Fail, 10+p, write)
			}
		}, "only 1 of 201 writes were acknowledged", histories.OpCounts{OK: 2, Fail: 200}},
		"no workload operation": {func(b *historyBuilder) { b.registerOp(histories.OK, 1, cas) }, "idle: no operation was invoked", histories.OpCounts{}},
		"reads after the recovery": {func(b *historyBuilder) {
			b.registerOp(histories.OK, 1, write)
			b.registerOp(histories.OK, 2, read)
			b.nemesis(histories.Note, histories.NoteRecovery, "", "well after 1s")
			b.registerOp(histories.OK, 3, read)
		}, "", histories.OpCounts{OK: 2}},
		"an incomplete write": {func(b *historyBuilder) {
			b.registerOp(histories.OK, 1, write)
			b.registerOp(histories.OK, 2, read)
			b.add(histories.New(histories.Invoke, 3, write))
		}, "", histories.OpCounts{OK: 2, Info: 1}},
	} {
		b := &historyBuilder{}
		c.build(b)
		require.NoError(t, histories.Validate(b.h))
		got := judge.Judge(t.Context(), judge.Input{History: b.h, Rules: registerRules})
		require.Equal(t, c.ops, got.Ops, name)
		require.NotContains(t, strings.Join(got.Unknown, ";"), histories.Send, name)
		if c.wantReason == "" {
			require.Equal(t, judge.ExitValid, got.Exit, "%s: %v", name, got.Unknown)
			continue
		}
		require.Equal(t, judge.ExitUnknown, got.Exit, name)
		require.Equal(t, []string{c.wantReason}, got.Unknown, name)
	}
}

// By default, every operation except final reads and scans belongs to the workload, and at least
// one must succeed.
func TestDefaultRequiredEvidence(t *testing.T) {
	none := func(contract.Terms) judge.Rules { return judge.Rules{Checkers: []checker.Checker{reportsValid}} }
	b := &historyBuilder{}
	b.registerOp(histories.OK, 1, cas)
	b.registerOp(histories.Fail, 2, read)
	b.read(histories.Final, "n1", 3)
	b.read(histories.Scan, "n1", 4)
	got := judge.Judge(t.Context(), judge.Input{History: b.h, Rules: none})
	require.Equal(t, judge.ExitValid, got.Exit, "%v", got.Unknown)
	require.Equal(t, histories.OpCounts{OK: 1, Fail: 1}, got.Ops)
	b.h = b.h[2:]
	got = judge.Judge(t.Context(), judge.Input{History: b.renumbered(), Rules: none})
	require.Equal(t, []string{"no operation was acknowledged"}, got.Unknown)
	require.Equal(t, judge.ExitUnknown, got.Exit)
	b.h = b.h[2:]
	got = judge.Judge(t.Context(), judge.Input{History: b.renumbered(), Rules: none})
	require.Equal(t, []string{"idle: no operation was invoked"}, got.Unknown)
	require.Equal(t, []judge.Reason{judge.ReasonTooLittleLoad}, got.Reasons)

	// An empty, non-nil list requires no acknowledgement.
	b = &historyBuilder{}
	b.registerOp(histories.Fail, 1, read)
	got = judge.Judge(t.Context(), judge.Input{History: b.h, Rules: func(contract.Terms) judge.Rules {
		return judge.Rules{Checkers: []checker.Checker{reportsValid}, Evidence: judge.Evidence{Acknowledged: []string{}}}
	}})
	require.Equal(t, judge.ExitValid, got.Exit, "%v", got.Unknown)
}

func TestVerdictIsUnknownWithoutCheckers(t *testing.T) {
	for _, none := range []func(contract.Terms) judge.Rules{nil, func(contract.Terms) judge.Rules { return judge.Rules{} }} {
		got := judge.Judge(t.Context(), judge.Input{History: validHistory().h, Rules: none})
		require.Equal(t, judge.ExitUnknown, got.Exit)
		require.Contains(t, got.Unknown, "no checker ran on the history")
		require.Contains(t, got.Reasons, judge.ReasonUndecided)
	}
}

// If the system cannot read individual replicas, neither scans nor recorded group members are
// required.
func TestNoScans(t *testing.T) {
	b := validHistory()
	b.h = slices.DeleteFunc(b.h, func(op histories.Op) bool { return op.F == histories.Scan })
	in := judge.Input{History: b.renumbered(), Promise: asyncConfig().Promise()}
	require.Equal(t, []string{"no complete scan of partition 0 on n1", "no complete scan of partition 0 on n2"}, judgeWith(in, reportsValid).Unknown)
	in.NoScans = true
	got := judgeWith(in, reportsValid)
	require.Equal(t, judge.ExitValid, got.Exit, "%v", got.Unknown)

	b.h = slices.DeleteFunc(b.h, func(op histories.Op) bool { return op.Fault == histories.NoteGroup })
	in.History = b.renumbered()
	require.Equal(t, judge.ExitValid, judgeWith(in, reportsValid).Exit)
	in.NoScans = false
	require.Contains(t, fmt.Sprint(judgeWith(in, reportsValid).Unknown), "the members of replication group 0 were not recorded")

	// A final read is still required.
	b.h = slices.DeleteFunc(b.h, func(op histories.Op) bool { return op.F == histories.Final })
	in.History, in.NoScans = b.renumbered(), true
	require.Equal(t, []string{"no final read of partition 0"}, judgeWith(in, reportsValid).Unknown)
}

// A leader with a corrupt log cannot be read. The other replicas provide the final log only if they
// have every acknowledged message.
func TestUnreadableLeader(t *testing.T) {
	for _, c := range []struct {
		followerLog []int64
		want        int
	}{{[]int64{10, 11}, judge.ExitValid}, {[]int64{10}, judge.ExitUnknown}} {
		b := &historyBuilder{}
		b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
		b.nemesis(histories.Inject, "corrupt:leader", "n1", "")
		b.send(histories.OK, 10, 0)
		b.send(histories.OK, 11, 1)
		b.nemesis(histories.Heal, "corrupt:leader", "n1", "a bit flipped")
		b.nemesis(histories.Note, histories.NoteRecovery, "", "well after 1s")
		b.nemesis(histories.Note, histories.NoteLeader, "n1", "")
		b.read(histories.Scan, "n2", 1000, c.followerLog...)
		got := judgeWith(judge.Input{History: b.h, Promise: asyncConfig().Promise()}, reportsValid)
		require.Equal(t, c.want, got.Exit, "%v: %v", c.followerLog, got.Unknown)
	}
}

// A workload's rules receive the guarantees that hold given the run's faults.
func TestRulesReceiveEffectiveGuarantees(t *testing.T) {
	terms := func(h histories.History) (got contract.Terms) {
		cfg := asyncConfig()
		cfg.Replication = "sync"
		judge.Judge(context.Background(), judge.Input{History: h, Promise: cfg.Promise(), Rules: func(t contract.Terms) judge.Rules {
			got = t
			return judge.Rules{}
		}})
		require.NotNil(t, got.Silence)
		require.NotEmpty(t, got.Unserved, "the leader was killed")
		got.Silence, got.Unserved, got.MayLose = nil, nil, nil // functions cannot be compared
		return got
	}
	require.Equal(t, contract.Terms{Groups: 1, Copies: 2, AckersServe: true, LinearReads: true, NeverPanics: true}, terms(validHistory().h))
	require.Len(t, terms(lostTailHistory().h).TwoLeaders, 1, "after a promotion")
}

// singleNodeLossHistory returns a history with a fault on a group's only node, after which no
// replica has message 11.
func singleNodeLossHistory(fault string, e *histories.Event) *historyBuilder {
	b := &historyBuilder{}
	b.nemesis(histories.Note, histories.NoteGroup, "n1", "led by n1 at epoch 1")
	b.send(histories.OK, 10, 0)
	b.send(histories.OK, 11, 1)
	b.nemesis(histories.Inject, fault, "n1", "")
	b.h[len(b.h)-1].Event = e
	b.nemesis(histories.Heal, fault, "n1", "done")
	if e != nil {
		b.h[len(b.h)-1].Event = &histories.Event{Strike: e.Strike}
	}
	b.nemesis(histories.Note, histories.NoteRecovery, "", "well after 1s")
	b.nemesis(histories.Note, histories.NoteLeader, "n1", "")
	b.read(histories.Final, "n1", 1000, 10)
	b.read(histories.Scan, "n1", 1001, 10)
	b.read(histories.Scan, "n2", 1002, 10)
	return b
}

// Both exemptions and checkers use the impact that the history records, regardless of the fault's
// name.
func TestFaultImpactComesFromTheHistory(t *testing.T) {
	withImpact := func(harm histories.Harm) *histories.Event { return &histories.Event{Strike: 1, Harm: harm} }
	for _, c := range []struct {
		name  string
		fault string
		event *histories.Event
		want  int
	}{
		{"format 1, a wipe", "wipe:leader", nil, judge.ExitPermitted},
		{"format 1, an unknown fault", "acid:leader", nil, judge.ExitInvalid},
		{"a wipe with a recorded disk loss", "wipe:leader", withImpact(histories.HarmDisk), judge.ExitPermitted},
		{"an unknown fault with a recorded disk loss", "acid:leader", withImpact(histories.HarmDisk), judge.ExitPermitted},
		{"an unknown fault without impact", "acid:leader", withImpact(histories.HarmNone), judge.ExitInvalid},
		{"a wipe without impact", "wipe:leader", withImpact(histories.HarmNone), judge.ExitInvalid},
		{"a fault that stops writes only", "acid:leader", withImpact(histories.HarmWrites), judge.ExitInvalid},
	} {
		for _, copies := range []int{1, 2} {
			rules := logRules(replicas.New(replicas.Config{Copies: copies}), reportsLossOf11)
			got := ignoringCoverage(judge.Judge(t.Context(), judge.Input{History: singleNodeLossHistory(c.fault, c.event).h, Promise: asyncConfig().Promise(), Rules: rules}))
			require.Equal(t, c.want, got.Exit, "%s: %v", c.name, got.Anomalies)
			hasWeakAckLie := slices.ContainsFunc(got.Anomalies, func(a judge.AnomalySummary) bool { return a.Class == checker.WeakAckLie })
			harmless := c.event != nil && c.event.Harm == histories.HarmNone || c.event == nil && c.fault != "wipe:leader"
			require.Equal(t, harmless && copies == 2, hasWeakAckLie, c.name)
		}
	}
}

var reportsLossOf11 = stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{{Class: checker.LostWrite, Values: []int64{11}, Witnesses: []int64{4, 9}, Explanation: "gone"}}}

// A history with structured fault events gives the same result as one in format 1, which only names
// the faults.
func TestFormat1HistoryGivesSameResult(t *testing.T) {
	old := lostTailHistory()
	h := slices.Clone(old.h)
	for i := range h {
		switch op := &h[i]; {
		case op.F == histories.Inject:
			op.Event = &histories.Event{Strike: 5, Harm: histories.HarmDisk}
		case op.F == histories.Heal:
			op.Event = &histories.Event{Strike: 5}
		case op.Fault == histories.NotePromote:
			op.Effect, op.Event = "", &histories.Event{Promote: &histories.Promote{Epoch: 2, Forced: true}}
		}
	}
	require.NoError(t, histories.Validate(h))
	first := judge.Judge(t.Context(), judge.Input{History: old.h, Promise: asyncConfig().Promise(), Rules: allCheckers})
	second := judge.Judge(t.Context(), judge.Input{History: h, Promise: asyncConfig().Promise(), Rules: allCheckers})
	require.NotEmpty(t, first.Anomalies)
	require.Equal(t, jsonWithoutTimings(t, &first), jsonWithoutTimings(t, &second))
}

func TestAcknowledgementsAfterTheLoadDoNotCount(t *testing.T) {
	b := &historyBuilder{}
	b.registerOp(histories.OK, 1, read)
	b.add(histories.NewLoadNote(histories.Load{Invoked: 1}))
	b.add(histories.NewNote(histories.NoteRecovery))
	b.registerOp(histories.OK, 2, write)
	got := judge.Judge(t.Context(), judge.Input{History: b.h, Rules: registerRules})
	require.Equal(t, []string{"no write was acknowledged during the load"}, got.Unknown)
}
