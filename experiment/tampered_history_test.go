package experiment

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// historyForger tampers with a copy of a recorded history.
type historyForger struct {
	t *testing.T
	h histories.History
}

// find returns the index of the first matching operation at or after from.
func (f *historyForger) find(from int, match func(op *histories.Op) bool) int {
	for i := from; i < len(f.h); i++ {
		if match(&f.h[i]) {
			return i
		}
	}
	f.t.Fatal("the recorded history has no such op")
	return -1
}

func (f *historyForger) forEachOp(functions []string, visit func(op *histories.Op)) {
	for i := range f.h {
		if op := &f.h[i]; slices.Contains(functions, op.F) {
			op.Msgs = slices.Clone(op.Msgs)
			visit(op)
		}
	}
}

func isAckedSend(op *histories.Op) bool { return op.F == histories.Send && op.Type == histories.OK }

// middleAckedSend returns an acknowledged send from the middle of the run.
func (f *historyForger) middleAckedSend() *histories.Op { return &f.h[f.find(len(f.h)/2, isAckedSend)] }

// findPoll returns the first matching successful poll after the first third of the run.
func (f *historyForger) findPoll(match func(op *histories.Op) bool) *histories.Op {
	i := f.find(len(f.h)/3, func(op *histories.Op) bool { return op.F == histories.Poll && op.Type == histories.OK && match(op) })
	f.h[i].Msgs = slices.Clone(f.h[i].Msgs)
	return &f.h[i]
}

// removeFromReads removes a message from the matching reads of the given operation types.
func (f *historyForger) removeFromReads(value int64, match func(op *histories.Op) bool, functions ...string) {
	f.forEachOp(functions, func(op *histories.Op) {
		if match(op) {
			op.Msgs = slices.DeleteFunc(op.Msgs, func(m histories.Message) bool { return m.Value == value })
		}
	})
}

// appendToFinalRead appends a message to the final read of a partition.
func (f *historyForger) appendToFinalRead(part int32, value int64) {
	i := f.find(0, func(op *histories.Op) bool {
		return op.F == histories.Final && op.Type == histories.OK && op.Part == part
	})
	op := &f.h[i]
	op.Msgs = append(slices.Clone(op.Msgs), histories.Message{Offset: op.HW, Value: value})
	op.HW++
}

// finalLeader returns the leader at the end of the run.
func (f *historyForger) finalLeader() string {
	return f.h[f.find(0, func(op *histories.Op) bool { return op.F == histories.Note && op.Fault == histories.NoteLeader })].Node
}

// makeIndeterminate turns completion i into info. It moves the process's later operations to a new
// process, because a process cannot continue after info.
func (f *historyForger) makeIndeterminate(i int) {
	p := f.h[i].Process
	f.h[i].Type, f.h[i].Offset, f.h[i].Err = histories.Info, histories.Unset, "forged"
	for j := i + 1; j < len(f.h); j++ {
		if f.h[j].Process == p {
			f.h[j].Process += 1_000_000
		}
	}
}

func anyOp(*histories.Op) bool { return true }

// anomalyCases each insert an anomaly of one class into a valid history. forge returns the affected
// message's value, or -1 if the finding need not name one.
var anomalyCases = []struct {
	name  string
	class checker.Class
	forge func(f *historyForger) int64
}{
	{"a message missing from the final read and from every disk", checker.LostWrite, func(f *historyForger) int64 {
		v := f.middleAckedSend().Value
		f.removeFromReads(v, anyOp, histories.Final, histories.Scan)
		return v
	}},
	{"a message missing from the final read, though the leader has it", checker.Unseen, func(f *historyForger) int64 {
		v := f.middleAckedSend().Value
		f.removeFromReads(v, anyOp, histories.Final)
		return v
	}},
	{"a duplicated message", checker.Duplicate, func(f *historyForger) int64 {
		v := f.middleAckedSend()
		f.appendToFinalRead(v.Part, v.Value)
		return v.Value
	}},
	{"a value that was never sent", checker.Phantom, func(f *historyForger) int64 {
		f.appendToFinalRead(0, 4711)
		return 4711
	}},
	{"a value that was sent to another partition", checker.Phantom, func(f *historyForger) int64 {
		v := f.middleAckedSend()
		f.removeFromReads(v.Value, anyOp, histories.Poll, histories.Final, histories.Scan)
		f.appendToFinalRead((v.Part+1)%3, v.Value)
		return v.Value
	}},
	{"a message whose send failed", checker.AbortedRead, func(f *historyForger) int64 {
		v := f.middleAckedSend()
		v.Type, v.Offset, v.Err = histories.Fail, histories.Unset, "forged"
		return v.Value
	}},
	{"two messages swapped in one poll", checker.InconsistentOffsets, func(f *historyForger) int64 {
		m := f.findPoll(func(op *histories.Op) bool { return len(op.Msgs) >= 2 }).Msgs
		m[0].Value, m[1].Value = m[1].Value, m[0].Value
		return m[0].Value
	}},
	{"an acknowledgement with another offset", checker.InconsistentOffsets, func(f *historyForger) int64 {
		v := f.middleAckedSend()
		v.Offset--
		return v.Value
	}},
	{"two acknowledgements of a process in the wrong order", checker.NonmonotonicSend, func(f *historyForger) int64 {
		v := f.middleAckedSend()
		i := f.find(int(v.Index)+1, func(op *histories.Op) bool { return isAckedSend(op) && op.Process == v.Process && op.Part == v.Part })
		v.Offset, f.h[i].Offset = f.h[i].Offset, v.Offset
		return v.Value
	}},
	{"a poll with decreasing offsets", checker.NonmonotonicPoll, func(f *historyForger) int64 {
		m := f.findPoll(func(op *histories.Op) bool { return len(op.Msgs) >= 2 }).Msgs
		m[0], m[1] = m[1], m[0]
		return -1
	}},
	{"a poll that skips a message", checker.PollSkip, func(f *historyForger) int64 {
		op := f.findPoll(func(op *histories.Op) bool { return len(op.Msgs) >= 3 })
		v := op.Msgs[1].Value
		op.Msgs = slices.Delete(op.Msgs, 1, 2)
		return v
	}},
	{"a poll that misses a previously acknowledged message", checker.StaleRead, func(f *historyForger) int64 {
		op := f.findPoll(func(op *histories.Op) bool {
			n := len(op.Msgs)
			return n >= 2 && op.Msgs[n-1].Offset+1 == op.HW && f.ackedBefore(op.Msgs[n-1].Value, op)
		})
		last := op.Msgs[len(op.Msgs)-1]
		op.Msgs, op.HW = op.Msgs[:len(op.Msgs)-1], last.Offset
		return last.Value
	}},
	{"an unacknowledged message that was read and then lost", checker.RolledBackRead, func(f *historyForger) int64 {
		op := f.findPoll(func(op *histories.Op) bool { return len(op.Msgs) >= 1 })
		v := op.Msgs[0].Value
		f.makeIndeterminate(f.find(0, func(op *histories.Op) bool { return isAckedSend(op) && op.Value == v }))
		f.removeFromReads(v, anyOp, histories.Final, histories.Scan)
		return v
	}},
	{"a message read before it was sent", checker.Nonlinearizable, func(f *historyForger) int64 {
		op := f.findPoll(func(op *histories.Op) bool { return len(op.Msgs) >= 1 && op.Msgs[len(op.Msgs)-1].Offset+1 == op.HW })
		i := f.find(int(op.Index), func(s *histories.Op) bool { return isAckedSend(s) && s.Part == op.Part && s.Offset == op.HW })
		op.Msgs = append(op.Msgs, histories.Message{Offset: op.HW, Value: f.h[i].Value})
		op.HW++
		f.find(int(op.Index), func(s *histories.Op) bool { return s.Type == histories.Invoke && s.Value == f.h[i].Value })
		return f.h[i].Value
	}},
	{"two messages swapped on one disk", checker.ReplicaDivergence, func(f *historyForger) int64 {
		leader := f.finalLeader()
		i := f.find(0, func(op *histories.Op) bool {
			return op.F == histories.Scan && op.Type == histories.OK && op.Node != leader
		})
		m := slices.Clone(f.h[i].Msgs)
		m[3].Value, m[4].Value = m[4].Value, m[3].Value
		f.h[i].Msgs = m
		return m[3].Value
	}},
	{"a hole on one disk", checker.ReplicaDivergence, func(f *historyForger) int64 {
		v, leader, follower := f.middleAckedSend().Value, f.finalLeader(), ""
		f.removeFromReads(v, func(op *histories.Op) bool {
			if follower == "" && op.Node != leader {
				follower = op.Node
			}
			return op.Node == follower
		}, histories.Scan)
		return v
	}},
	{"an unacknowledged message missing from the leader's disk", checker.ReplicaDivergence, func(f *historyForger) int64 {
		v, leader := f.middleAckedSend(), f.finalLeader()
		value := v.Value
		f.makeIndeterminate(int(v.Index))
		f.removeFromReads(value, anyOp, histories.Poll, histories.Final)
		f.removeFromReads(value, func(op *histories.Op) bool { return op.Node == leader }, histories.Scan)
		return value
	}},
	{"a truncated follower log whose messages have enough other replicas", checker.ReplicaDivergence, func(f *historyForger) int64 {
		v, leader := f.middleAckedSend().Value, f.finalLeader()
		i := f.find(0, func(op *histories.Op) bool {
			return op.F == histories.Scan && op.Type == histories.OK && op.Node != leader &&
				slices.ContainsFunc(op.Msgs, func(m histories.Message) bool { return m.Value == v })
		})
		op := &f.h[i]
		at := slices.IndexFunc(op.Msgs, func(m histories.Message) bool { return m.Value == v })
		op.Msgs, op.HW = op.Msgs[:at], op.Msgs[at].Offset
		return v
	}},
	{"a damaged message on one disk", checker.Phantom, func(f *historyForger) int64 {
		leader := f.finalLeader()
		i := f.find(0, func(op *histories.Op) bool {
			return op.F == histories.Scan && op.Type == histories.OK && op.Node != leader
		})
		f.h[i].Msgs = slices.Clone(f.h[i].Msgs)
		f.h[i].Msgs[2].Value = -12345
		return -1
	}},
	{"the final reads of two partitions exchanged", checker.Unseen, func(f *historyForger) int64 {
		final := func(part int32) *histories.Op {
			return &f.h[f.find(0, func(op *histories.Op) bool {
				return op.F == histories.Final && op.Type == histories.OK && op.Part == part
			})]
		}
		a, b := final(0), final(1)
		a.Msgs, b.Msgs, a.HW, b.HW = b.Msgs, a.Msgs, b.HW, a.HW
		return -1
	}},
	{"the log and the high watermark truncated on every replica", checker.LostWrite, func(f *historyForger) int64 {
		v := int64(-1)
		f.forEachOp([]string{histories.Final, histories.Scan}, func(op *histories.Op) {
			if n := len(op.Msgs); n > 0 && op.Part == 0 {
				v, op.HW = op.Msgs[n-1].Value, op.HW-1
				op.Msgs = op.Msgs[:n-1]
			}
		})
		return v
	}},
	{"a message on the leader's disk alone", checker.WeakAckLie, func(f *historyForger) int64 {
		v, leader := f.middleAckedSend().Value, f.finalLeader()
		f.removeFromReads(v, func(op *histories.Op) bool { return op.Node != leader }, histories.Scan)
		return v
	}},
	{"final reads persistently rejected by a healthy cluster", checker.Unseen, func(f *historyForger) int64 {
		delay := int64(0)
		for i := range f.h {
			if op := &f.h[i]; op.F == histories.Final && op.Type == histories.OK {
				op.Type, op.Msgs, op.HW, op.Err = histories.Fail, nil, histories.Unset, "forged"
				delay += int64(25 * time.Second)
			}
			f.h[i].Time += delay
		}
		return f.middleAckedSend().Value
	}},
	{"a cluster that did not recover", checker.Stall, func(f *historyForger) int64 {
		i := f.find(0, func(op *histories.Op) bool { return op.F == histories.Note && op.Fault == histories.NoteRecovery })
		f.h[i].Effect, f.h[i].Err = "", "n2 has not caught up"
		return -1
	}},
}

// ackedBefore reports whether a value was acknowledged before the invocation of op.
func (f *historyForger) ackedBefore(value int64, op *histories.Op) bool {
	for i := int(op.Index) - 1; i >= 0; i-- {
		if f.h[i].Process == op.Process { // its invocation
			return slices.ContainsFunc(f.h[:i], func(s histories.Op) bool { return isAckedSend(&s) && s.Value == value })
		}
	}
	return false
}

// missingEvidenceCases each remove evidence that a verdict needs, so that the run is inconclusive.
var missingEvidenceCases = []struct {
	name, wantReason string
	forge            func(f *historyForger)
}{
	{"no acknowledgement", "no send was acknowledged", func(f *historyForger) {
		for i := range f.h {
			if isAckedSend(&f.h[i]) {
				f.makeIndeterminate(i)
			}
		}
	}},
	{"no final read and no scan", "no final read", func(f *historyForger) {
		f.h = slices.DeleteFunc(f.h, func(op histories.Op) bool { return op.F == histories.Final || op.F == histories.Scan })
	}},
	{"a final read that stopped early, without scans", "no final read of partition 1", func(f *historyForger) {
		f.h = slices.DeleteFunc(f.h, func(op histories.Op) bool { return op.F == histories.Scan })
		f.forEachOp([]string{histories.Final}, func(op *histories.Op) {
			if op.Part == 1 && op.Type == histories.OK {
				op.Msgs = op.Msgs[:len(op.Msgs)-1]
			}
		})
	}},
	{"final reads that were rejected once", "only the scan of its leader", func(f *historyForger) {
		f.forEachOp([]string{histories.Final}, func(op *histories.Op) {
			if op.Type == histories.OK {
				op.Type, op.Msgs, op.HW, op.Err = histories.Fail, nil, histories.Unset, "forged"
			}
		})
	}},
	{"no scans", "scan", func(f *historyForger) {
		f.h = slices.DeleteFunc(f.h, func(op histories.Op) bool { return op.F == histories.Scan })
	}},
	{"no scans, and no record of the replica set", "were not recorded", func(f *historyForger) {
		f.h = slices.DeleteFunc(f.h, func(op histories.Op) bool { return op.F == histories.Scan || op.Fault == histories.NoteGroup })
	}},
	{"faults without effect", "had no effect", func(f *historyForger) {
		f.forEachOp([]string{histories.Heal}, func(op *histories.Op) {
			event := *op.Event
			event.Outcome = histories.OutcomeNoEffect
			op.Effect, op.Event = "", &event
		})
	}},
	{"faults that were never injected", "had no effect", func(f *historyForger) {
		f.h = slices.DeleteFunc(f.h, func(op histories.Op) bool { return op.F == histories.Inject || op.F == histories.Heal })
	}},
	{"an interruption", "interrupted", func(f *historyForger) {
		i := f.find(0, func(op *histories.Op) bool { return op.F == histories.Note && op.Fault == histories.NoteRecovery })
		f.h[i].Fault = histories.NoteInterrupted
	}},
}

// malformedCases are histories that no recorder can produce. They must be rejected with a line
// number.
var malformedCases = []struct {
	name, wantErr string
	forge         func(f *historyForger) int // returns the index of the malformed operation
}{
	{"an acknowledgement of another message", "invoked one of", func(f *historyForger) int {
		v := f.middleAckedSend()
		v.Value += 1_000_000
		return int(v.Index)
	}},
	{"a read from another position", "but invoked one from", func(f *historyForger) int {
		op := f.findPoll(func(op *histories.Op) bool { return op.From > 0 })
		op.From--
		return int(op.Index)
	}},
	{"a process that continues after info", "reused after an indeterminate", func(f *historyForger) int {
		v := f.middleAckedSend()
		v.Type = histories.Info
		return f.find(int(v.Index)+1, func(op *histories.Op) bool { return op.Process == v.Process })
	}},
	{"a completion that came before its invocation", "did not invoke", func(f *historyForger) int {
		i := f.find(len(f.h)/2, func(op *histories.Op) bool { return op.Type == histories.Invoke })
		j := f.find(i, func(op *histories.Op) bool { return op.Process == f.h[i].Process && op.Type != histories.Invoke })
		f.h[i], f.h[j] = f.h[j], f.h[i]
		f.h[i].Time, f.h[j].Time = f.h[j].Time, f.h[i].Time
		return i
	}},
}

// The test records a valid run, tampers with its history, and checks each result with the run's
// manifest. An inserted anomaly must be reported as a violation, missing evidence must make the run
// inconclusive, and a malformed history must be rejected.
func TestTamperedHistoriesAreDetected(t *testing.T) {
	s := Default()
	s.Store, s.Time, s.Seed, s.Keep = t.TempDir(), 6*time.Second, 5, KeepAlways
	s.Options = map[string]string{"replication": "sync", "copies": "2", "flush": "async", "batch": "1"}
	s.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "kill:follower", At: 1500 * time.Millisecond, For: time.Second}}}
	s.Clients = 3
	res, err := Standard().Run(t.Context(), s, Hooks{})
	require.NoError(t, err)
	require.Equal(t, judge.ExitValid, res.Summary.Exit, res.Why())
	run, err := histories.OpenRun(res.Summary.Run)
	require.NoError(t, err)
	h, warnings, err := histories.ReadFile(run.HistoryPath())
	require.NoError(t, err)
	require.False(t, warnings.Any())

	m, err := readManifest(run)
	require.NoError(t, err)
	m.Evidence = nil // only the history is checked
	manifest, err := json.Marshal(m)
	require.NoError(t, err)

	check := func(t *testing.T, f *historyForger) (*Result, error) {
		for i := range f.h {
			f.h[i].Index = int64(i)
		}
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, histories.ManifestFile), manifest, 0o644))
		var b bytes.Buffer
		require.NoError(t, histories.Write(&b, f.h))
		require.NoError(t, os.WriteFile(filepath.Join(dir, histories.HistoryFile), b.Bytes(), 0o644))
		return Standard().Judge(t.Context(), dir, JudgeOptions{})
	}
	mustCheck := func(t *testing.T, f *historyForger) *Result {
		res, err := check(t, f)
		require.NoError(t, err)
		return res
	}
	t.Run("untouched", func(t *testing.T) {
		got := mustCheck(t, &historyForger{t, slices.Clone(h)})
		require.Equal(t, judge.ExitValid, got.Summary.Exit, got.Why())
	})
	for _, c := range anomalyCases {
		t.Run(fmt.Sprintf("%s/%s", c.class, c.name), func(t *testing.T) {
			f := &historyForger{t, slices.Clone(h)}
			value := c.forge(f)
			got := mustCheck(t, f)
			require.Equal(t, judge.ExitInvalid, got.Summary.Exit, got.Why())
			for _, found := range got.Findings {
				if found.Class != c.class || value >= 0 && !slices.Contains(found.Values, value) {
					continue
				}
				require.False(t, found.Permitted)
				require.NotEmpty(t, found.Witnesses)
				require.True(t, slices.IsSorted(found.Witnesses))
				require.Less(t, found.Witnesses[len(found.Witnesses)-1], int64(len(f.h)))
				if value >= 0 {
					require.Contains(t, found.Explanation, fmt.Sprint(value))
				}
				return
			}
			t.Fatalf("no %s about message %d: %s", c.class, value, got.Why())
		})
	}
	for _, c := range malformedCases {
		t.Run("rejected/"+c.name, func(t *testing.T) {
			f := &historyForger{t, slices.Clone(h)}
			at := c.forge(f)
			_, err := check(t, f)
			require.ErrorContains(t, err, fmt.Sprintf("line %d: ", at+1))
			require.ErrorContains(t, err, c.wantErr)
		})
	}
	for _, c := range missingEvidenceCases {
		t.Run("unknown/"+c.name, func(t *testing.T) {
			f := &historyForger{t, slices.Clone(h)}
			c.forge(f)
			got := mustCheck(t, f)
			require.Equal(t, judge.ExitUnknown, got.Summary.Exit, got.Why())
			require.Contains(t, strings.Join(got.Summary.Unknown, "; "), c.wantReason)
		})
	}
}
