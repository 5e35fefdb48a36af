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
)

// promised is what the run of whole was to have.
var promised = judge.Expected{Nodes: 2, Partitions: 2, Time: 10 * time.Second}

// whole is a history that has all that its run was to have: ten seconds of sends and polls on two
// partitions, a fault in the middle, and everything read and scanned in the end.
func whole() histories.History {
	b := &book{}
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
	return again(b.h)
}

// again numbers a history anew, and lets its time never go back.
func again(h histories.History) histories.History {
	now := int64(0)
	for i := range h {
		now = max(now+1, h[i].Time)
		h[i].Index, h[i].Time = int64(i), now
	}
	return h
}

// likeLog are the rules of a workload that sends to every partition, and polls.
func likeLog(contract.Terms) judge.Rules {
	return judge.Rules{
		Checkers: []checker.Checker{fine, replicas.New(replicas.Config{})},
		Evidence: judge.Evidence{
			Load: []string{histories.Send, histories.Poll}, Acknowledged: []string{histories.Send}, Answered: []string{histories.Poll}, Spread: true,
		},
	}
}

func without(h histories.History, is func(op *histories.Op) bool) histories.History {
	return again(slices.DeleteFunc(h, func(op histories.Op) bool { return is(&op) }))
}

func noted(note string) func(*histories.Op) bool {
	return func(op *histories.Op) bool { return op.F == histories.Note && op.Fault == note }
}

// faultsAt moves all faults to a place in the history.
func faultsAt(h histories.History, place int) histories.History {
	var faults, others histories.History
	for _, op := range h {
		if op.F == histories.Inject || op.F == histories.Heal {
			faults = append(faults, op)
		} else {
			others = append(others, op)
		}
	}
	return again(slices.Insert(others, place, faults...))
}

// each changes all ops that are as asked.
func each(h histories.History, f string, t histories.Type, change func(i int, op *histories.Op)) histories.History {
	n := 0
	for i := range h {
		if h[i].F == f && h[i].Type == t {
			change(n, &h[i])
			n++
		}
	}
	return h
}

// A run has to show what its manifest says. What is missing is named, and nothing else: the whole
// history is valid.
func TestEvidenceIsComparedWithTheManifest(t *testing.T) {
	judged := func(h histories.History, e *judge.Expected) judge.Judgement {
		require.NoError(t, histories.Validate(h))
		return judge.Judge(t.Context(), judge.Input{History: h, Rules: likeLog, Promise: contract.Promise{Groups: 1}, Expected: e})
	}
	good := judged(whole(), &promised)
	require.Equal(t, judge.ExitValid, good.Exit, "%v", good.Unknown)
	require.Empty(t, good.Incomplete)
	require.EqualValues(t, 3, good.Ops.Starved)

	for says, c := range map[string]struct {
		forge  func(h histories.History) histories.History
		always bool // also where there is no manifest
	}{
		"the history does not record whether the cluster recovered after the faults": {forge: func(h histories.History) histories.History {
			return without(h, noted(histories.NoteRecovery))
		}},
		"the history does not record the final leader of partition 0, 1": {forge: func(h histories.History) histories.History {
			return without(h, noted(histories.NoteLeader))
		}},
		"the members of replication group 0 were not recorded, so scans may be missing": {always: true, forge: func(h histories.History) histories.History {
			return without(h, noted(histories.NoteGroup))
		}},
		"only 1 of 2 nodes are recorded as members of a replication group": {forge: func(h histories.History) histories.History {
			h[0].Node = "n1"
			return without(h, func(op *histories.Op) bool { return op.F == histories.Scan && op.Node == "n2" })
		}},
		"nothing was sent to partition 1": {forge: func(h histories.History) histories.History {
			return without(h, func(op *histories.Op) bool { return op.Part == 1 })
		}},
		"no poll was acknowledged": {always: true, forge: func(h histories.History) histories.History {
			return each(h, histories.Poll, histories.OK, func(_ int, op *histories.Op) { op.Type, op.Msgs, op.HW = histories.Fail, nil, histories.Unset })
		}},
		"no client read partition 1 to its end": {forge: func(h histories.History) histories.History {
			h = each(h, histories.Send, histories.OK, func(_ int, op *histories.Op) {
				if op.Part == 1 {
					op.Type, op.Offset = histories.Info, histories.Unset
				}
			})
			return without(h, func(op *histories.Op) bool {
				return op.Part == 1 && (op.F == histories.Final || op.F == histories.Scan)
			})
		}},
		"none of 20 polls returned a message": {forge: func(h histories.History) histories.History {
			return each(h, histories.Poll, histories.OK, func(_ int, op *histories.Op) { op.Msgs, op.HW = nil, 0 })
		}},
		"no send to partition 1 was acknowledged with the configured guarantee": {forge: func(h histories.History) histories.History {
			h = each(h, histories.Send, histories.OK, func(_ int, op *histories.Op) {
				if op.Part == 1 {
					op.Type = histories.Weak
				}
			})
			for i := range 60 { // more of them
				b := &book{}
				b.send(histories.Weak, int64(2000+i), histories.Unset)
				b.h[0].Part, b.h[1].Part = 1, 1
				h = slices.Insert(h, 1, b.h...)
			}
			return again(h)
		}},
		"only 1 of 20 sends were acknowledged with the configured guarantee, the others weakly": {forge: func(h histories.History) histories.History {
			return each(h, histories.Send, histories.OK, func(i int, op *histories.Op) {
				if i > 0 {
					op.Type = histories.Weak
				}
			})
		}},
		"the workload ran for 0.0s of the planned 10.0s": {forge: func(h histories.History) histories.History {
			for i := range h {
				h[i].Time = 0
			}
			return h
		}},
		"the workload ran for 2.5s of the planned 10.0s": {forge: func(h histories.History) histories.History {
			for i := range h {
				h[i].Time /= 4
			}
			return h
		}},
		"the history has only 20 of 40 workload operations": {forge: func(h histories.History) histories.History {
			return without(h, func(op *histories.Op) bool { return op.F == histories.Poll })
		}},
		"only 40 of 100040 operations were attempted: every client was busy when the others were due": {always: true, forge: func(h histories.History) histories.History {
			for i := range h {
				if h[i].Fault == histories.NoteLoad {
					h[i].Event = &histories.Event{Load: &histories.Load{Invoked: 40, Starved: 100_000}}
				}
			}
			return h
		}},
		"no operation was attempted while a fault was active": {always: true, forge: func(h histories.History) histories.History {
			return faultsAt(h, len(h)-2)
		}},
		"the slow fault had no effect: 0 packets delayed": {always: true, forge: func(h histories.History) histories.History {
			return each(h, histories.Heal, histories.Info, func(_ int, op *histories.Op) { op.Effect = "0 packets delayed" })
		}},
	} {
		got := judged(c.forge(whole()), &promised)
		require.Equal(t, judge.ExitUnknown, got.Exit, says)
		require.Contains(t, got.Unknown, says)
		bare := judged(c.forge(whole()), nil)
		require.Equal(t, c.always, slices.Contains(bare.Unknown, says), "without a manifest nobody knows: %s", says)
	}
}

// Of faults that were drawn at random some may have had no effect, but not all of them.
func TestDrawnFaultsWithoutEffect(t *testing.T) {
	idle := histories.History{
		histories.NewInject("loss", histories.Event{Strike: 9, Harm: histories.HarmNone}, "n2"), histories.NewHeal("loss", 9, "n2"),
	}
	idle[1].Effect = "0 packets lost"
	h := again(slices.Insert(whole(), 30, idle...))
	judged := func(swarm bool) []string {
		in := judge.Input{History: h, Rules: likeLog, Promise: contract.Promise{Groups: 1}, Expected: &promised, Swarm: swarm}
		return judge.Judge(t.Context(), in).Unknown
	}
	require.Empty(t, judged(true))
	require.Equal(t, []string{"the loss fault had no effect: 0 packets lost"}, judged(false))
	each(h, histories.Heal, histories.Info, func(_ int, op *histories.Op) { op.Effect = "0 packets lost" })
	require.Equal(t, []string{"no fault had an effect"}, judged(true))
}

// A patient plan strikes no cluster that has not recovered. What is left of it may prove little.
func TestDrawnFaultsLeftOut(t *testing.T) {
	for missed, want := range map[int][]string{3: nil, 4: {"only 1 of 5 planned faults were injected"}} {
		h := whole()
		for i := range missed {
			inject, heal := histories.NewInject("kill", histories.Event{Strike: 9 + i, Harm: histories.HarmNone}), histories.NewHeal("kill", 9+i)
			inject.Err, heal.Err = "not possible now", "not possible now"
			h = slices.Insert(h, 30, inject, heal)
		}
		in := judge.Input{History: again(h), Rules: likeLog, Promise: contract.Promise{Groups: 1}, Expected: &promised, Swarm: true}
		require.ElementsMatch(t, want, judge.Judge(t.Context(), in).Unknown)
	}
}

// Followers that hold nothing are found out, and without a note of the recovery they are not
// excused: then nobody knows.
func TestEmptyFollowers(t *testing.T) {
	for note, want := range map[string]int{"": judge.ExitInvalid, histories.NoteRecovery: judge.ExitUnknown} {
		h := without(whole(), noted(note))
		for i := range h {
			if h[i].F == histories.Scan && h[i].Type == histories.OK && h[i].Node == "n2" {
				h[i].Msgs, h[i].HW = nil, 0
			}
		}
		got := judge.Judge(t.Context(), judge.Input{History: h, Rules: likeLog, Promise: contract.Promise{Groups: 1}, Expected: &promised})
		require.Equal(t, want, got.Exit, "without the note %q: %v %v", note, got.Unknown, got.Anomalies)
	}
}

// What cannot be asked of a system is no reason for doubt, but it is said.
func TestNotJudgedWithoutScans(t *testing.T) {
	h := without(whole(), func(op *histories.Op) bool { return op.F == histories.Scan })
	got := judge.Judge(t.Context(), judge.Input{History: h, Rules: likeLog, Promise: contract.Promise{Groups: 1}, Expected: &promised, NoScans: true})
	require.Equal(t, judge.ExitValid, got.Exit, "%v", got.Unknown)
	require.Equal(t, []string{"not checked: replica-divergence, weak-ack-lie, because this system does not support reading individual replicas"}, got.Incomplete)
}

// A workload that had no more to do may end early, and with more partitions than sends some get
// none.
func TestShortForAReason(t *testing.T) {
	h := whole()
	for i := range h {
		h[i].Time /= 4
		if h[i].Fault == histories.NoteLoad {
			h[i].Event = &histories.Event{Load: &histories.Load{Done: true}}
		}
	}
	many := promised
	many.Partitions = 21
	got := judge.Judge(t.Context(), judge.Input{History: h, Rules: likeLog, Promise: contract.Promise{Groups: 1}, Expected: &many})
	require.Equal(t, judge.ExitValid, got.Exit, "%v", got.Unknown)
	require.Equal(t, []string{"there were fewer sends than partitions: 19 of 21 partitions got none"}, got.Incomplete)
}
