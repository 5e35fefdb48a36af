package judge_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// planned describes the run that completeHistory records.
var planned = judge.Expected{Nodes: 2, Partitions: 2, Time: 10 * time.Second}

// completeHistory returns a history with all planned evidence: ten seconds of sends and polls on
// two partitions, a fault in the middle, and all final reads and scans.
func completeHistory() histories.History {
	b := &historyBuilder{}
	b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
	for i := range int64(20) {
		if i == 8 {
			b.nemesis(histories.Inject, "slow", "n1", "")
		}
		if i == 14 {
			b.nemesis(histories.Heal, "slow", "n1", "12 packets delayed")
		}
		b.send(histories.OK, 10+i, i/2)
		b.h[len(b.h)-1].Part, b.h[len(b.h)-2].Part = int32(i%2), int32(i%2)
		b.read(histories.Poll, "n1", int(500+i), 10)
		b.h[len(b.h)-1].Time = (i + 1) * int64(time.Second) / 2
	}
	b.add(histories.NewLoadNote(histories.Load{Invoked: 40, Starved: 3}))
	b.nemesis(histories.Note, histories.NoteRecovery, "", "well after 1s")
	for part := range int32(2) {
		b.nemesis(histories.Note, histories.NoteLeader, "n1", "")
		b.h[len(b.h)-1].Part = part
		var values []int64
		for i := range int64(10) {
			values = append(values, 10+2*i+int64(part))
		}
		for i, f := range []string{histories.Final, histories.Scan, histories.Scan} {
			b.read(f, []string{"n1", "n1", "n2"}[i], 1000+10*int(part)+i, values...)
			b.h[len(b.h)-1].Part, b.h[len(b.h)-2].Part = part, part
		}
	}
	return renumber(b.h)
}

// renumber reassigns a history's indexes, and makes its times strictly increasing.
func renumber(h histories.History) histories.History {
	now := int64(0)
	for i := range h {
		now = max(now+1, h[i].Time)
		h[i].Index, h[i].Time = int64(i), now
	}
	return h
}

// sendAndPollRules returns the rules of a workload that sends to every partition, and polls.
func sendAndPollRules(contract.Terms) judge.Rules {
	return judge.Rules{
		Checkers: []checker.Checker{reportsValid, replicas.New(replicas.Config{})},
		Evidence: judge.Evidence{
			Load: []string{histories.Send, histories.Poll}, Acknowledged: []string{histories.Send}, Answered: []string{histories.Poll}, Spread: true,
		},
	}
}

func withoutOps(h histories.History, match func(op *histories.Op) bool) histories.History {
	return renumber(slices.DeleteFunc(h, func(op histories.Op) bool { return match(&op) }))
}

func isNote(note string) func(*histories.Op) bool {
	return func(op *histories.Op) bool { return op.F == histories.Note && op.Fault == note }
}

// moveFaultsTo moves all injections and heals to an index of the history.
func moveFaultsTo(h histories.History, index int) histories.History {
	var faults, others histories.History
	for _, op := range h {
		if op.F == histories.Inject || op.F == histories.Heal {
			faults = append(faults, op)
		} else {
			others = append(others, op)
		}
	}
	return renumber(slices.Insert(others, index, faults...))
}

// modifyOps applies change to every op with the given function and type.
func modifyOps(h histories.History, f string, t histories.Type, change func(i int, op *histories.Op)) histories.History {
	n := 0
	for i := range h {
		if h[i].F == f && h[i].Type == t {
			change(n, &h[i])
			n++
		}
	}
	return h
}

// A history must contain the evidence that its manifest planned. The complete history is valid, and
// each omission is reported.
func TestEvidenceIsComparedWithTheManifest(t *testing.T) {
	check := func(h histories.History, e *judge.Expected) judge.Judgement {
		require.NoError(t, histories.Validate(h))
		return judge.Judge(t.Context(), judge.Input{History: h, Rules: sendAndPollRules, Promise: contract.Promise{Groups: 1}, Expected: e})
	}
	good := check(completeHistory(), &planned)
	require.Equal(t, judge.ExitValid, good.Exit, "%v", good.Unknown)
	require.Empty(t, good.Incomplete)
	require.EqualValues(t, 3, good.Ops.Starved)

	for wantReason, c := range map[string]struct {
		modify func(h histories.History) histories.History
		always bool // reported even without a manifest
	}{
		"the history does not record whether the cluster recovered after the faults": {modify: func(h histories.History) histories.History {
			return withoutOps(h, isNote(histories.NoteRecovery))
		}},
		"the history does not record the final leader of partition 0, 1": {modify: func(h histories.History) histories.History {
			return withoutOps(h, isNote(histories.NoteLeader))
		}},
		"the members of replication group 0 were not recorded, so scans may be missing": {always: true, modify: func(h histories.History) histories.History {
			return withoutOps(h, isNote(histories.NoteGroup))
		}},
		"only 1 of 2 nodes are recorded as members of a replication group": {modify: func(h histories.History) histories.History {
			h[0].Node = "n1"
			return withoutOps(h, func(op *histories.Op) bool { return op.F == histories.Scan && op.Node == "n2" })
		}},
		"nothing was sent to partition 1": {modify: func(h histories.History) histories.History {
			return withoutOps(h, func(op *histories.Op) bool { return op.Part == 1 })
		}},
		"no poll was acknowledged": {always: true, modify: func(h histories.History) histories.History {
			return modifyOps(h, histories.Poll, histories.OK, func(_ int, op *histories.Op) { op.Type, op.Msgs, op.HW = histories.Fail, nil, histories.Unset })
		}},
		"no client read partition 1 to its end": {modify: func(h histories.History) histories.History {
			h = modifyOps(h, histories.Send, histories.OK, func(_ int, op *histories.Op) {
				if op.Part == 1 {
					op.Type, op.Offset = histories.Info, histories.Unset
				}
			})
			return withoutOps(h, func(op *histories.Op) bool {
				return op.Part == 1 && (op.F == histories.Final || op.F == histories.Scan)
			})
		}},
		"none of 20 polls returned a message": {modify: func(h histories.History) histories.History {
			return modifyOps(h, histories.Poll, histories.OK, func(_ int, op *histories.Op) { op.Msgs, op.HW = nil, 0 })
		}},
		"no send to partition 1 was acknowledged with the configured guarantee": {modify: func(h histories.History) histories.History {
			h = modifyOps(h, histories.Send, histories.OK, func(_ int, op *histories.Op) {
				if op.Part == 1 {
					op.Type = histories.Weak
				}
			})
			for i := range 60 { // enough weak sends to be significant
				b := &historyBuilder{}
				b.send(histories.Weak, int64(2000+i), histories.Unset)
				b.h[0].Part, b.h[1].Part = 1, 1
				h = slices.Insert(h, 1, b.h...)
			}
			return renumber(h)
		}},
		"only 1 of 20 sends were acknowledged with the configured guarantee, the others weakly": {modify: func(h histories.History) histories.History {
			return modifyOps(h, histories.Send, histories.OK, func(i int, op *histories.Op) {
				if i > 0 {
					op.Type = histories.Weak
				}
			})
		}},
		"the workload ran for 0.0s of the planned 10.0s": {modify: func(h histories.History) histories.History {
			for i := range h {
				h[i].Time = 0
			}
			return h
		}},
		"the workload ran for 2.5s of the planned 10.0s": {modify: func(h histories.History) histories.History {
			for i := range h {
				h[i].Time /= 4
			}
			return h
		}},
		"the history has only 20 of 40 workload operations": {modify: func(h histories.History) histories.History {
			return withoutOps(h, func(op *histories.Op) bool { return op.F == histories.Poll })
		}},
		"only 40 of 100040 operations were attempted: every client was busy when the others were due": {always: true, modify: func(h histories.History) histories.History {
			for i := range h {
				if h[i].Fault == histories.NoteLoad {
					h[i].Event = &histories.Event{Load: &histories.Load{Invoked: 40, Starved: 100_000}}
				}
			}
			return h
		}},
		"no operation was attempted while a fault was active": {always: true, modify: func(h histories.History) histories.History {
			return moveFaultsTo(h, len(h)-2)
		}},
		"the slow fault had no effect: 0 packets delayed": {always: true, modify: func(h histories.History) histories.History {
			return modifyOps(h, histories.Heal, histories.Info, func(_ int, op *histories.Op) { op.Effect = "0 packets delayed" })
		}},
	} {
		got := check(c.modify(completeHistory()), &planned)
		require.Equal(t, judge.ExitUnknown, got.Exit, wantReason)
		require.Contains(t, got.Unknown, wantReason)
		withoutManifest := check(c.modify(completeHistory()), nil)
		require.Equal(t, c.always, slices.Contains(withoutManifest.Unknown, wantReason), "without a manifest: %s", wantReason)
	}
}

// While sends and polls time out, fast offset lookups can be a large share of the harness's count.
func TestAuxiliaryOperationsCountTowardTheRecordedLoad(t *testing.T) {
	h := completeHistory()
	for i := range h {
		if h[i].Fault == histories.NoteLoad {
			h[i].Event = &histories.Event{Load: &histories.Load{Invoked: 80}}
		}
	}
	unknown := func() []string {
		in := judge.Input{History: h, Rules: sendAndPollRules, Promise: contract.Promise{Groups: 1}, Expected: &planned}
		return judge.Judge(t.Context(), in).Unknown
	}
	require.Equal(t, []string{"the history has only 40 of 80 workload operations"}, unknown())
	for range 40 {
		lookup := histories.Op{Type: histories.Invoke, Process: 9, F: histories.List, Stamp: histories.Latest}
		failed := lookup
		failed.Type = histories.Fail
		h = slices.Insert(h, 1, lookup, failed)
	}
	h = renumber(h)
	require.Empty(t, unknown())
}

// Some randomly chosen faults may have no effect, but at least one must have one.
func TestSwarmNeedsOneEffectiveFault(t *testing.T) {
	ineffective := histories.History{
		histories.NewInject("loss", histories.Event{Strike: 9, Harm: histories.HarmNone}, "n2"), histories.NewHeal("loss", 9, "n2"),
	}
	ineffective[1].Effect = "0 packets lost"
	h := renumber(slices.Insert(completeHistory(), 30, ineffective...))
	check := func(swarm bool) []string {
		in := judge.Input{History: h, Rules: sendAndPollRules, Promise: contract.Promise{Groups: 1}, Expected: &planned, Swarm: swarm}
		return judge.Judge(t.Context(), in).Unknown
	}
	require.Empty(t, check(true))
	require.Equal(t, []string{"the loss fault had no effect: 0 packets lost"}, check(false))
	modifyOps(h, histories.Heal, histories.Info, func(_ int, op *histories.Op) { op.Effect = "0 packets lost" })
	require.Equal(t, []string{"no fault had an effect"}, check(true))
}

// A plan that waits for recovery skips faults while the cluster is unhealthy. If it skips too many,
// the run is inconclusive.
func TestSwarmWithTooManySkippedFaults(t *testing.T) {
	for skipped, want := range map[int][]string{3: nil, 4: {"only 1 of 5 planned faults were injected"}} {
		h := completeHistory()
		for i := range skipped {
			inject, heal := histories.NewInject("kill", histories.Event{Strike: 9 + i, Harm: histories.HarmNone}), histories.NewHeal("kill", 9+i)
			inject.Err, heal.Err = "not possible now", "not possible now"
			h = slices.Insert(h, 30, inject, heal)
		}
		in := judge.Input{History: renumber(h), Rules: sendAndPollRules, Promise: contract.Promise{Groups: 1}, Expected: &planned, Swarm: true}
		require.ElementsMatch(t, want, judge.Judge(t.Context(), in).Unknown)
	}
}

// An empty follower is a violation. If the history does not record the recovery, the verdict is
// unknown instead.
func TestEmptyFollowers(t *testing.T) {
	for note, want := range map[string]int{"": judge.ExitInvalid, histories.NoteRecovery: judge.ExitUnknown} {
		h := withoutOps(completeHistory(), isNote(note))
		for i := range h {
			if h[i].F == histories.Scan && h[i].Type == histories.OK && h[i].Node == "n2" {
				h[i].Msgs, h[i].HW = nil, 0
			}
		}
		got := judge.Judge(t.Context(), judge.Input{History: h, Rules: sendAndPollRules, Promise: contract.Promise{Groups: 1}, Expected: &planned})
		require.Equal(t, want, got.Exit, "without the note %q: %v %v", note, got.Unknown, got.Anomalies)
	}
}

// A check that the system cannot support is reported, but does not make the verdict unknown.
func TestChecksThatNeedScansAreReportedAsSkipped(t *testing.T) {
	h := withoutOps(completeHistory(), func(op *histories.Op) bool { return op.F == histories.Scan })
	got := judge.Judge(t.Context(), judge.Input{History: h, Rules: sendAndPollRules, Promise: contract.Promise{Groups: 1}, Expected: &planned, NoScans: true})
	require.Equal(t, judge.ExitValid, got.Exit, "%v", got.Unknown)
	require.Equal(t, []string{"not checked: replica-divergence, weak-ack-lie, because this system does not support reading individual replicas"}, got.Incomplete)
}

// A workload that has finished may end early. If there are more partitions than sends, some may
// stay empty.
func TestWorkloadMayFinishEarly(t *testing.T) {
	h := completeHistory()
	for i := range h {
		h[i].Time /= 4
		if h[i].Fault == histories.NoteLoad {
			h[i].Event = &histories.Event{Load: &histories.Load{Done: true}}
		}
	}
	many := planned
	many.Partitions = 21
	got := judge.Judge(t.Context(), judge.Input{History: h, Rules: sendAndPollRules, Promise: contract.Promise{Groups: 1}, Expected: &many})
	require.Equal(t, judge.ExitValid, got.Exit, "%v", got.Unknown)
	require.Equal(t, []string{"there were fewer sends than partitions: 19 of 21 partitions got none"}, got.Incomplete)
}

func TestLoadDuringAnObservedFaultDoesNotTestAnInjectedOne(t *testing.T) {
	b := histtest.New()
	b.Did(histories.NewInject("kill", histories.Event{Strike: 1}, "n1"))
	b.Did(histories.NewHeal("kill", 1, "n1"))
	b.Did(histories.NewInject("lag", histories.Event{Strike: histories.ObservedFaultBase + 1}, "n2"))
	b.Send(0, 0, 10).OK(0)
	j := judge.Judge(t.Context(), judge.Input{History: b.History(), Rules: sendAndPollRules})
	require.Contains(t, j.Unknown, "no operation was attempted while a fault was active")
}
