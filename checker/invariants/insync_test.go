package invariants_test

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

// insync writes the log of one partition with replicas in sync. It begins with n1 as the leader in
// epoch 1, and two batches that all three have.
type insync struct {
	*forger
	version int64
}

func newInSync() *insync {
	f := &insync{forger: &forger{logs: make(map[string][]uint64)}}
	for _, n := range []string{"n1", "n2", "n3"} {
		f.add(n, histories.NodeEvent{Kind: histories.NodeOpened})
		f.entry(n, histories.NodeEvent{Makes: 7})
	}
	f.assign(1, 1, "n1,n2,n3", "n1", "n2", "n3")
	f.lead("n1", 1)
	f.batch(1, 0, "n1", "n2", "n3")
	f.batch(1, 1, "n1", "n2", "n3")
	f.commits("n1", 1, "n1,n2,n3")
	return f
}

// assign has nodes hear of the next decision of the controllers.
func (f *insync) assign(epoch, leader int64, isr string, heard ...string) {
	f.version++
	for _, n := range heard {
		f.add(n, histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: epoch, Leader: leader, Voters: isr, Version: f.version})
	}
}

func (f *insync) lead(node string, epoch int64) {
	f.add(node, histories.NodeEvent{Kind: histories.NodeLed, Epoch: epoch, End: f.end(node)})
}

func (f *insync) commits(node string, epoch int64, counted string) {
	f.add(node, histories.NodeEvent{Kind: histories.NodeCommitted, Epoch: epoch, End: f.end(node), Voters: counted})
}

func (f *insync) asks(node string, epoch int64, isr string) {
	f.add(node, histories.NodeEvent{Kind: histories.NodeAsked, Epoch: epoch, Voters: isr})
}

// emptied has nodes lose their disks, and come back.
func (f *insync) emptied(nodes ...string) {
	f.healed(histories.HarmDisk, nodes...)
	for _, n := range nodes {
		delete(f.logs, n)
		f.add(n, histories.NodeEvent{Kind: histories.NodeOpened})
	}
}

func (f *insync) verbs() map[string]any {
	all := f.forger.verbs()
	maps.Copy(all, map[string]any{"assign": f.assign, "lead": f.lead, "commits": f.commits, "asks": f.asks, "emptied": f.emptied})
	return all
}

func TestInSync(t *testing.T) {
	stories(t, "insync", newInSync, func(f *insync, _ string) checker.Result {
		other := newInSync().events // another partition, where nothing is wrong
		for i := range f.events {
			f.events[i].Topic = 7
		}
		for i := range other {
			other[i].Topic = 8
		}
		return invariants.NewPerPartition(append(f.events, other...), invariants.OneElected(), invariants.Decided(), invariants.CatchesUp(),
			invariants.Counted(), invariants.AllInSync(2, false), keptInSync(false, true, false), invariants.Offsets()).Check(t.Context(), f.ops)
	})
}

func TestLeaves(t *testing.T) {
	stories(t, "leaves", newInSync, func(f *insync, _ string) checker.Result {
		for i := range f.events {
			f.events[i].Topic = 7
		}
		return invariants.NewPerPartition(f.events, invariants.Leaves(2)).Check(t.Context(), f.ops)
	})
}

// Where leaders may not be elected uncleanly, the controllers' word that one was excuses nothing.
func TestUncleanWithoutLeave(t *testing.T) {
	for unclean, want := range map[bool]checker.Verdict{true: checker.Valid, false: checker.Invalid} {
		f := newInSync()
		f.assign(1, 1, "n1,n2", "n1", "n2", "n3")
		f.batch(1, 2, "n1", "n2")
		f.commits("n1", 1, "n1,n2")
		f.version++
		f.add("n3", histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 3, Leader: 3, Voters: "n3", Version: f.version, Unclean: 2})
		f.lead("n3", 3)
		for i := range f.events {
			f.events[i].Topic = 7
		}
		r := invariants.NewPerPartition(f.events, keptInSync(false, unclean, false)).Check(t.Context(), f.ops)
		require.Equal(t, want, r.Verdict, "%v", r.Anomalies)
	}
}

// keptInSync is the rule about losses in mode isr.
func keptInSync(lossy, unclean, eligible bool) invariants.Rule {
	return invariants.Kept(invariants.Losses{Chosen: invariants.OutOfSync(unclean), Unaware: invariants.LastInSync(lossy, eligible)})
}

// A power loss may leave a part of a replica whose topic was being deleted.
func TestHalfDeletedReplica(t *testing.T) {
	for asked, want := range map[bool]int{true: 0, false: 1} {
		f := newInSync()
		f.flush("n3")
		if asked {
			f.asksTo(histories.Delete, true)
		}
		f.torn("n3")
		for i := range f.events {
			f.events[i].Topic, f.events[i].Name = 7, "t"
		}
		require.Len(t, invariants.NewPerPartition(f.events, invariants.Restart()).Check(t.Context(), f.ops).Anomalies, want)
	}
}
