package register_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/workloads/register"
)

func TestStaleReadIsALossOnlyIfTheNewerStateIsGone(t *testing.T) {
	// Each history begins with value 1, and n1 then acknowledges value 2.
	readThenOverwrite := func(reader, writer string) func(builder) {
		return func(h builder) {
			h.Get(2, 1).On(reader).Got(1)
			h.Put(1, 1, 3).On(writer).Done()
			finalRead(h, 3)
		}
	}
	for name, c := range map[string]struct {
		isolated string
		lost     bool
		then     func(h builder)
	}{
		"lagging follower":          {"", false, readThenOverwrite("n2", "n1")},
		"forwarded writes":          {"", false, readThenOverwrite("n2", "n3")},
		"deposed leader reads":      {"n2", false, readThenOverwrite("n2", "n1")},
		"deposed leader wrote":      {"n1", true, readThenOverwrite("n2", "n2")},
		"deposed leader writes on":  {"n1", true, readThenOverwrite("n2", "n1")},
		"the writer's node forgets": {"", true, readThenOverwrite("n1", "n1")},
		"crash in between": {"", true, func(h builder) {
			h.Inject("power", "n3")
			readThenOverwrite("n2", "n1")(h)
		}},
		"concurrent put": {"n2", false, func(h builder) {
			read := h.Get(2, 1).On("n2")
			h.Put(1, 1, 3).On("n1").Done()
			read.Got(1)
			finalRead(h, 3)
		}},
		"indeterminate swap": {"n1", false, func(h builder) {
			h.CAS(3, 1, 2, 3).Info()
			h.Get(2, 1).Got(1)
			finalRead(h, 3)
		}},
		"swap from the older value": {"", true, func(h builder) {
			h.CAS(2, 1, 1, 4).On("n2").Done()
			h.Put(1, 1, 3).On("n1").Done()
			finalRead(h, 3)
		}},
		"older value at the end": {"", true, func(h builder) {
			h.Get(2, 1).On("n2").Got(1)
			h.Put(1, 1, 3).On("n1").Done()
			finalRead(h, 1)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			res := check(t, true, afterInitialPut(func(h builder) {
				if c.isolated != "" {
					h.Inject("partition", c.isolated)
				}
				h.Put(1, 1, 2).On("n1").Done()
				c.then(h)
			}))
			var lost []int64
			for _, a := range res.Anomalies {
				if a.Class == checker.LostWrite {
					lost = append(lost, a.Values...)
				}
			}
			if c.lost {
				require.Contains(t, lost, int64(2))
				return
			}
			require.Len(t, res.Anomalies, 1)
			require.Equal(t, checker.StaleRead, res.Anomalies[0].Class)
		})
	}
}

func TestLaggingReadDoesNotOrderConcurrentWrites(t *testing.T) {
	for _, c := range []struct {
		reader, fault string
		want          checker.Class
	}{
		{"n2", "kill", checker.StaleRead},
		{"n1", "kill", checker.LostWrite},
		{"n2", "power", checker.LostWrite},
	} {
		history := afterInitialPut(func(h builder) {
			concurrent := h.Put(3, 1, 3).On("n1")
			h.Put(1, 1, 2).On("n1").Done()
			concurrent.Done()
			h.Get(2, 1).On(c.reader).Got(2)
			h.Inject(c.fault, "n1")
			finalRead(h, 3)
		})
		res := check(t, true, history)
		require.Len(t, res.Anomalies, 1, "%+v", c)
		require.Equal(t, c.want, res.Anomalies[0].Class, "%+v", c)
		require.Equal(t, checker.StaleRead, check(t, false, history).Linearizability.Witness.Class, "an exempt read: %+v", c)
	}
}

// n1 acknowledges value 2 while n2 is partitioned, n2 serves value 1, and a put then hides what n1 had.
func TestReadBesideAStableLeaderIsStale(t *testing.T) {
	for name, c := range map[string]struct {
		laterLeader, faultOnN1 string
		want                   checker.Class
	}{
		"the same leader":      {"n1", "", checker.StaleRead},
		"another leader":       {"n3", "", checker.LostWrite},
		"the leader restarted": {"n1", "power", checker.LostWrite},
	} {
		res := check(t, true, afterInitialPut(func(h builder) {
			sample := func(leader string) {
				now := h.History()[len(h.History())-1].Time
				h.Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{{Asked: now, Answered: now, Leader: leader}}}))
			}
			sample("n1")
			h.Put(1, 1, 2).On("n1").Done()
			h.Inject("partition", "n2")
			if c.faultOnN1 != "" {
				h.Inject(c.faultOnN1, "n1")
			}
			h.Get(2, 1).On("n2").Got(1)
			sample(c.laterLeader)
			h.Put(1, 1, 3).On("n1").Done()
			finalRead(h, 3)
		}))
		require.Len(t, res.Anomalies, 1, name)
		require.Equal(t, c.want, res.Anomalies[0].Class, name)
	}
}

func TestReadBeforeAnAcknowledgementProvesNoLoss(t *testing.T) {
	for overwritten, want := range map[bool][]checker.Class{true: {checker.StaleRead}, false: {checker.StaleRead, checker.LostWrite}} {
		res := check(t, true, afterInitialPut(func(h builder) {
			h.Inject("partition", "n2")
			put := h.Put(1, 1, 2).On("n1")
			h.Get(2, 1).On("n2").Got(2)
			h.Get(2, 1).On("n1").Got(1)
			put.Done()
			if overwritten {
				h.Put(1, 1, 3).On("n1").Done()
				finalRead(h, 3)
			} else {
				finalRead(h, 1)
			}
		}))
		var classes []checker.Class
		for _, a := range res.Anomalies {
			classes = append(classes, a.Class)
		}
		require.ElementsMatch(t, want, classes)
	}
}

// A later put overwrites the value, so no op shows whether it had survived.
func TestExemptReadProvesNoLoss(t *testing.T) {
	overwritten := afterInitialPut(func(h builder) {
		h.Put(1, 1, 2).Done()
		h.Get(2, 1).Got(1)
		h.Put(1, 1, 3).Done()
		finalRead(h, 3)
	})
	res := check(t, false, overwritten)
	require.Equal(t, checker.Valid, res.Verdict)
	require.Equal(t, checker.StaleRead, res.Linearizability.Witness.Class)
	require.NotContains(t, res.Linearizability.Witness.Explanation, "lost")
	require.Equal(t, checker.LostWrite, check(t, true, overwritten).Linearizability.Witness.Class)

	lost := check(t, false, afterInitialPut(func(h builder) { h.Put(1, 1, 2).Done(); h.Get(2, 1).Got(1); finalRead(h, 1) }))
	require.Len(t, lost.Anomalies, 1)
	require.Equal(t, checker.LostWrite, lost.Anomalies[0].Class)
	require.EqualValues(t, 2, lost.Linearizability.Violations, "the stale read and the final read")
}

// n2 acknowledges value 2 while n1 is partitioned, n1 serves value 1 at 3 s, and a put then hides what n2 had.
func TestValueOnAHealthyMajorityWasNotLost(t *testing.T) {
	const write, sync, truncate = disktrace.KindWrite, disktrace.KindSync, disktrace.KindTruncate
	type kinds = []disktrace.Kind
	for name, c := range map[string]struct {
		diskOfN3     kinds
		killed       string
		laterLeader  string
		isLossExempt bool
		want         checker.Class
	}{
		"synced on n2 and n3":    {diskOfN3: kinds{write, sync}, laterLeader: "n2", want: checker.StaleRead},
		"no leader is known":     {diskOfN3: kinds{write, sync}, want: checker.StaleRead},
		"n3 never had it":        {want: checker.LostWrite},
		"n3 did not sync it":     {diskOfN3: kinds{write}, want: checker.LostWrite},
		"n3 truncated it":        {diskOfN3: kinds{write, sync, truncate}, want: checker.LostWrite},
		"n3 crashed":             {diskOfN3: kinds{write, sync}, killed: "n3", want: checker.LostWrite},
		"the reader was elected": {diskOfN3: kinds{write, sync}, laterLeader: "n1", want: checker.LostWrite},
		"a loss is allowed":      {diskOfN3: kinds{write, sync}, isLossExempt: true, want: checker.LostWrite},
	} {
		run := recorded.Of(afterInitialPut(func(h builder) {
			h.Inject("partition", "n1")
			h.At(time.Second).Put(1, 1, 2).On("n2").Done()
			if c.killed != "" {
				h.Inject("kill", c.killed)
			}
			h.At(3*time.Second).Get(2, 1).On("n1").Got(1)
			sample := histories.Observation{Asked: 4e9, Answered: 4e9, Leader: c.laterLeader}
			h.At(4 * time.Second).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{sample}}))
			h.Put(1, 1, 3).On("n3").Done()
			finalRead(h, 3)
		}))
		disktrace.Attach(run, traceOfValue(t, 2, nil, kinds{write, sync}, c.diskOfN3))
		terms := contract.Terms{LinearReads: true, MayLose: func(_, _ int64) bool { return c.isLossExempt }}
		res := register.Judging(terms).Checkers[0].Check(t.Context(), run)
		require.Len(t, res.Anomalies, 1, name)
		require.Equal(t, c.want, res.Anomalies[0].Class, name)
	}
}

// traceOfValue returns a trace with the records of n1, n2 and so on, which concern one value at 2 s.
func traceOfValue(t *testing.T, value int64, disks ...[]disktrace.Kind) *disktrace.Trace {
	t.Helper()
	var file bytes.Buffer
	w := disktrace.NewWriter(&file, 0)
	for i, kinds := range disks {
		node := fmt.Sprint("n", i+1)
		w.Add(&disktrace.Record{Node: node, Kind: disktrace.KindOpen})
		w.Add(&disktrace.Record{Node: node, Kind: disktrace.KindFile, File: 1, Text: "log"})
		for _, kind := range kinds {
			r := disktrace.Record{Time: 2e9, Node: node, Kind: kind, File: 1}
			if kind != disktrace.KindSync {
				r.Numbers = []int64{value}
			}
			w.Add(&r)
		}
		w.Add(&disktrace.Record{Time: 60e9, Node: node, Kind: disktrace.KindClose})
	}
	require.NoError(t, w.Close())
	trace := disktrace.Read(&file)
	require.Empty(t, trace.Problem)
	return trace
}
