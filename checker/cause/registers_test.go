package cause_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/linear"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/workloads/register"
)

// raftRun is a run of three nodes without event logs, whose samples have only a leader and an epoch.
// It writes to register 1, or to a log. n1 leads at first, and has acknowledged value 1. Times are in seconds.
type raftRun struct {
	*histtest.Builder
	isLog   bool
	written []int64
	faults  int
	disk    []disktrace.Record
	promise contract.Promise
}

var raftNodes = []string{"n1", "n2", "n3"}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func newRaftRun(isLog bool) *raftRun {
	r := &raftRun{Builder: histtest.New(), isLog: isLog}
	r.promise.LinearReads = func(contract.Facts) bool { return true }
	r.Did(histories.NewGroupNote(0, raftNodes...))
	r.sample(0.5, "n1", 1)
	r.write(1, "n1", 1)
	return r
}

func (r *raftRun) sample(at float64, leader string, epoch int64) {
	o := histories.Observation{Asked: int64(seconds(at)), Answered: int64(seconds(at)), Leader: leader, Epoch: &epoch}
	r.At(seconds(at)).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
}

func (r *raftRun) write(at float64, node string, value int64) {
	r.At(seconds(at))
	if r.isLog {
		r.Send(1, 0, value).On(node).OK(int64(len(r.written)))
	} else {
		r.Put(1, 1, value).On(node).Done()
	}
	r.written = append(r.written, value)
}

// writeOther writes another register, which keeps its value.
func (r *raftRun) writeOther(at float64, node string, value int64) {
	r.At(seconds(at)).Put(1, value, value).On(node).Done()
}

// read returns the state just after the write of a value.
func (r *raftRun) read(at float64, node string, value int64) {
	r.At(seconds(at))
	if n := slices.Index(r.written, value) + 1; r.isLog {
		r.Poll(2, 0, 0).On(node).OK(int64(n), histtest.Msgs(0, r.written[:n]...)...)
	} else {
		r.Get(2, 1).On(node).Got(value)
	}
}

// inject starts a fault, and returns the function that heals it. A power loss drops data on all its nodes.
func (r *raftRun) inject(at float64, fault string, nodes ...string) (heal func(at float64)) {
	r.faults++
	e := map[string]histories.Event{
		"partition":      {Harm: histories.HarmNone, Traits: histories.CutsNetwork},
		"pause":          {Harm: histories.HarmNone, Traits: histories.Freezes},
		"kill":           {Harm: histories.HarmNone, Traits: histories.Crashes},
		"restart":        {Harm: histories.HarmNone, Traits: histories.Restarts | histories.StopsCleanly},
		"power":          {Harm: histories.HarmUnsynced, Traits: histories.Crashes},
		"fsync":          {Harm: histories.HarmWrites, Traits: histories.FailsSyncs},
		"lossless power": {Harm: histories.HarmUnsynced, Traits: histories.Crashes},
		"wipe":           {Harm: histories.HarmDisk, Traits: histories.Crashes},
	}[fault]
	e.Strike = r.faults
	r.At(seconds(at)).Did(histories.NewInject(fault, e, nodes...))
	return func(until float64) {
		op := histories.NewHeal(fault, e.Strike, nodes...)
		op.Event.Apart = &histories.Apart{From: int64(seconds(at + 0.01)), To: int64(seconds(until))}
		if e.Harm == histories.HarmUnsynced {
			op.Event.Dropped = &histories.Dropped{Nodes: nodes}
		}
		if fault == "power" {
			for _, node := range nodes {
				op.Event.Dropped.Files = append(op.Event.Dropped.Files, histories.DroppedFile{Node: node, Bytes: 100})
			}
		}
		r.At(seconds(until)).Did(op)
	}
}

// store adds a write of a value to the trace of some disks.
func (r *raftRun) store(at float64, value int64, syncs bool, nodes ...string) {
	for _, node := range nodes {
		r.disk = append(r.disk, disktrace.Record{Time: int64(seconds(at)), Node: node, Kind: disktrace.KindWrite, File: 1, Numbers: []int64{value}})
		if syncs {
			r.disk = append(r.disk, disktrace.Record{Time: int64(seconds(at)), Node: node, Kind: disktrace.KindSync, File: 1})
		}
	}
}

func (r *raftRun) trace(t *testing.T) *disktrace.Trace {
	var file bytes.Buffer
	w := disktrace.NewWriter(&file, 0)
	for _, node := range raftNodes {
		w.Add(&disktrace.Record{Node: node, Kind: disktrace.KindOpen})
		w.Add(&disktrace.Record{Node: node, Kind: disktrace.KindFile, File: 1, Text: "log"})
	}
	for i := range r.disk {
		w.Add(&r.disk[i])
	}
	for _, node := range raftNodes {
		w.Add(&disktrace.Record{Time: 30e9, Node: node, Kind: disktrace.KindClose})
	}
	require.NoError(t, w.Close())
	return disktrace.Read(&file)
}

// analyze ends the run with a final read of the state after the given write.
func (r *raftRun) analyze(t *testing.T, final int64) cause.Analysis {
	r.At(20 * time.Second).Recovered("")
	rules := func(terms contract.Terms) judge.Rules {
		return judge.Rules{Checkers: register.Judging(terms).Checkers[:1]}
	}
	if r.isLog {
		r.Whole(0, r.written[:slices.Index(r.written, final)+1]...)
		rules = func(contract.Terms) judge.Rules {
			return judge.Rules{Checkers: []checker.Checker{delivery.New(), linear.New(linear.Config{ReadsUnderLoad: true})}}
		}
	} else {
		r.read(20, "n3", final)
	}
	run := recorded.Of(r.History())
	if r.disk != nil {
		disktrace.Attach(run, r.trace(t))
	}
	j := judge.Judge(t.Context(), judge.Input{History: run, Promise: r.promise, Rules: rules})
	analysis := cause.Analyze(t.Context(), run, &j, cause.System{Copies: 2})
	requireCompleteIncidents(t, j.Anomalies, analysis.Incidents)
	return analysis
}

// raftCase is a run with one incident.
type raftCase struct {
	build             func(*raftRun)
	cause, node, text string // node has the first evidence
}

func (c raftCase) check(t *testing.T, isLog bool, class checker.Class, final int64) {
	r := newRaftRun(isLog)
	c.build(r)
	analysis := r.analyze(t, final)
	require.Len(t, analysis.Incidents, 1)
	inc := analysis.Incidents[0]
	require.False(t, inc.Unanalyzed, inc.Cause.Text)
	require.Equal(t, []any{class, c.cause}, []any{inc.Class, inc.Cause.Name}, inc.Cause.Text)
	if isLog {
		c.text = strings.NewReplacer("served reads", "served consumers", "missed value", "missed message").Replace(c.text)
	}
	require.Contains(t, inc.Cause.Text, c.text)
	require.Equal(t, []string{c.node}, inc.Cause.Location.Nodes)
	require.Equal(t, cause.NotKnown, analysis.ByEvent.Incidents[0].Cause.Name, "group IDs derive from this")
}

func TestCausesOfStaleReads(t *testing.T) {
	deposed := func(fault string, isSampled bool) func(*raftRun) {
		return func(r *raftRun) {
			heal := r.inject(2, fault, "n1")
			if isSampled {
				r.sample(3, "n2", 2)
			}
			r.write(4, "n2", 2)
			if fault != "partition" {
				heal(4.5)
			}
			r.read(5, "n1", 1)
			if fault == "partition" {
				heal(6)
			}
		}
	}
	restarted := func(then func(*raftRun)) func(*raftRun) {
		return func(r *raftRun) {
			r.write(2, "n1", 2)
			r.inject(3, "kill", "n1")(4)
			then(r)
			r.read(5, "n1", 1)
			r.sample(6, "n1", 2)
		}
	}
	for name, c := range map[string]raftCase{
		"an isolated leader": {deposed("partition", true), cause.FormerLeader, "n1",
			"1 response was stale: n1 still served reads at 5.0 s, although n2 had taken over by 3.0 s, after n1 was partitioned at 2.0 s. " +
				"The read at 5.0 s missed value 2, which n2 had acknowledged at 4.0 s."},
		"a paused leader":     {deposed("pause", true), cause.FormerLeader, "n1", "after n1 was paused at 2.0 s"},
		"a restarted leader":  {deposed("kill", true), cause.LaggingReplica, "n1", "after n1 was killed at 2.0 s, n1 served it at 5.0 s, before it had caught up"},
		"an unseen successor": {deposed("partition", false), cause.LaggingReplica, "n1", "after n1 was partitioned at 2.0 s"},
		"a follower": {func(r *raftRun) {
			r.write(2, "n1", 2)
			r.read(2.1, "n2", 1)
			r.sample(3, "n1", 1)
		}, cause.LaggingReplica, "n2", "n2 served it as a follower at 2.1 s, before it had caught up. The read at 2.1 s missed value 2, which n1 had"},
		"a former leader that has rejoined": {func(r *raftRun) {
			heal := r.inject(2, "partition", "n1")
			r.sample(3, "n2", 2)
			heal(4)
			r.write(6, "n2", 2)
			r.read(6.1, "n1", 1)
			r.sample(7, "n2", 2)
		}, cause.LaggingReplica, "n1", "n1 served it as a follower"},
		"a new leader": {restarted(func(*raftRun) {}), cause.LaggingReplica, "n1",
			"after n1 was killed at 3.0 s, n1 served it at 5.0 s, before it had caught up (it was elected by 6.0 s)"},
		"a node that had caught up": {restarted(func(r *raftRun) { r.read(4.5, "n1", 2) }), cause.NotKnown, "n1", "could not be determined"},
		"a stable leader": {func(r *raftRun) {
			r.write(2, "n1", 2)
			r.read(2.1, "n1", 1)
			r.sample(3, "n1", 1)
		}, cause.NotKnown, "n1", "could not be determined"},
		"a writer that is not known to lead": {func(r *raftRun) {
			r.write(2, "n3", 2)
			r.read(2.1, "n2", 1)
		}, cause.NotKnown, "n2", "could not be determined"},
	} {
		t.Run(name+"/register", func(t *testing.T) { c.check(t, false, checker.StaleRead, 2) })
		t.Run(name+"/log", func(t *testing.T) { c.check(t, true, checker.StaleRead, 2) })
	}
}

// failOver has n1 acknowledge value 2 just before a fault, after which a leader goes on.
func (r *raftRun) failOver(leader, fault string, nodes ...string) {
	r.write(2, "n1", 2)
	r.inject(3, fault, nodes...)(4)
	r.sample(5, leader, 2)
	r.writeOther(6, leader, 9)
}

// isolatedAck has n1 acknowledge value 2 while it is partitioned, and n2 take over.
func (r *raftRun) isolatedAck() {
	heal := r.inject(2, "partition", "n1")
	r.write(2.5, "n1", 2)
	r.sample(4, "n2", 2)
	r.writeOther(5, "n2", 9)
	heal(6)
}

func TestCausesOfLostRegisterWrites(t *testing.T) {
	const unknown = "could not be determined"
	stored := func(syncs bool, nodes []string, then func(*raftRun)) func(*raftRun) {
		return func(r *raftRun) {
			r.store(1, 1, true, raftNodes...)
			r.store(2, 2, syncs, nodes...)
			then(r)
		}
	}
	kill := func(r *raftRun) { r.failOver("n2", "kill", "n1") }
	power := func(leader string) func(*raftRun) {
		return func(r *raftRun) { r.failOver(leader, "power", raftNodes...) }
	}
	for name, c := range map[string]raftCase{
		"the successor's disk never had it": {stored(true, raftNodes[:1], kill), cause.CutOff, "n2",
			"1 write was lost: n1 acknowledged it at 2.0 s, was killed at 3.0 s, and n2, elected by 5.0 s, never had it."},
		"the successor's disk had it": {stored(true, raftNodes[:2], kill), cause.NotKnown, "n3", unknown},
		"the disks were not traced":   {kill, cause.NotKnown, "n3", unknown},
		"the successor shows the loss": {func(r *raftRun) {
			kill(r)
			r.read(7, "n2", 1)
		}, cause.CutOff, "n2", "n2, elected by 5.0 s, never had it"},
		"the successor lost power before it showed the loss": {func(r *raftRun) {
			kill(r)
			r.inject(6.2, "power", "n2")(6.5)
			r.read(7, "n2", 1)
		}, cause.NotKnown, "n2", unknown},
		"the successor had served it": {func(r *raftRun) {
			kill(r)
			r.read(6.5, "n2", 2)
			r.read(7, "n2", 1)
		}, cause.NotKnown, "n2", unknown},
		"a later write survived": {func(r *raftRun) {
			r.write(2, "n1", 2)
			r.writeOther(2.5, "n1", 8)
			r.inject(3, "kill", "n1")(4)
			r.sample(5, "n2", 2)
			r.At(seconds(6)).Get(2, 8).On("n2").Got(8)
			r.read(7, "n2", 1)
		}, cause.NotKnown, "n2", unknown},
		"no disk had synced it": {stored(false, raftNodes, power("n2")), cause.NeverFlushed, "n2",
			"n1 acknowledged it at 2.0 s, n1, n2 and n3 lost power at 3.0 s before it was flushed, and n2 was elected without it by 5.0 s."},
		"the writer is elected again": {stored(false, raftNodes, power("n1")), cause.NeverFlushed, "n1", "n1 became leader again without it by 5.0 s"},
		"every disk had synced it":    {stored(true, raftNodes, power("n2")), cause.NotKnown, "n3", unknown},
		"every disk is wiped": {func(r *raftRun) { r.failOver("n2", "wipe", raftNodes...) }, cause.AllCopiesDestroyed, "n2",
			"the disks of n1, n2 and n3 were wiped at 3.0 s"},
		"every disk is wiped, and no leader is seen": {func(r *raftRun) {
			r.write(2, "n1", 2)
			r.inject(3, "wipe", raftNodes...)(4)
		}, cause.AllCopiesDestroyed, "n3", "1 write was lost: n1 acknowledged it at 2.0 s, and the disks of n1, n2 and n3 were wiped"},
		"it was read after the wipe": {func(r *raftRun) {
			r.write(2, "n1", 2)
			r.inject(3, "wipe", raftNodes...)(4)
			r.read(5, "n1", 2)
		}, cause.NotKnown, "n3", unknown},
		"a successor that is sampled after the heal": {func(r *raftRun) {
			heal := r.inject(2, "partition", "n1")
			r.write(2.5, "n1", 2)
			r.writeOther(5, "n2", 9)
			heal(6)
			r.sample(7, "n2", 2)
		}, cause.CutOff, "n1", "n2, elected by 5.0 s, never had it."},
		"an isolated leader": {(*raftRun).isolatedAck, cause.CutOff, "n1",
			"after n1 was partitioned at 2.0 s, n1 acknowledged it at 2.5 s, and n2, elected by 4.0 s, never had it."},
	} {
		t.Run(name, func(t *testing.T) { c.check(t, false, checker.LostWrite, 1) })
	}
}

func TestEarlyAckOfARegisterNamesTheFailoverAndNoLaterFault(t *testing.T) {
	r := newRaftRun(false)
	r.promise.Copies, r.promise.Acked = 2, new(contract.Durability)
	r.isolatedAck()
	r.inject(10, "power", raftNodes...)(11)
	analysis := r.analyze(t, 1)
	require.Len(t, analysis.Incidents, 1)
	c := analysis.Incidents[0].Cause
	require.Equal(t, cause.EarlyAck, c.Name)
	require.Contains(t, c.Text, "1 write was lost: after n1 was partitioned at 2.0 s, n1 acknowledged it with too few copies at 2.5 s, "+
		"and n2, elected by 4.0 s, never had it.")
	require.Equal(t, []int{0}, c.Faults)
	require.Equal(t, "n1", c.Location.Damaged.Node)
	require.Contains(t, c.Location.Damaged.Text, "while it was isolated")
}
