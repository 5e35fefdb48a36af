package invariants_test

import (
	"strings"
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

func TestInSync(t *testing.T) {
	for name, row := range map[string]struct {
		script func(f *insync)
		want   string // "" for nothing
	}{
		"a follower leaves, and comes back": {func(f *insync) {
			f.asks("n1", 1, "n1,n2")
			f.assign(1, 1, "n1,n2", "n1", "n2")
			f.batch(1, 2, "n1", "n2")
			f.commits("n1", 1, "n1,n2")
			f.batch(1, 2, "n3")
			f.asks("n1", 1, "n1,n2,n3")
			f.assign(1, 1, "n1,n2,n3", "n1", "n2", "n3")
			f.batch(1, 3, "n1", "n2", "n3")
			f.commits("n1", 1, "n1,n2,n3")
		}, ""},
		"a leader without the end of its log goes on behind the partition's start": {func(f *insync) {
			f.add("n1", histories.NodeEvent{Kind: histories.NodeBegun, End: f.end("n1"), Chain: f.chain("n1")})
			f.batch(1, 9, "n1")
			f.batch(1, 10, "n1")
		}, ""},
		"a gap": {func(f *insync) { f.batch(1, 9, "n1") }, "rule 15, "},
		"another leader": {func(f *insync) {
			f.assign(2, 2, "n2,n3", "n2", "n3")
			f.lead("n2", 2)
		}, ""},
		"a copy is missing": {func(f *insync) {
			f.batch(1, 2, "n1", "n2")
			f.commits("n1", 1, "n1,n2,n3")
		}, "rule 4, what is committed has its copies: at 0.02s n1 committed position 400 in epoch 1, and n3, which is in sync, does not have it"},
		"too few are in sync": {func(f *insync) {
			f.assign(1, 1, "n1", "n1")
			f.batch(1, 2, "n1")
			f.commits("n1", 1, "n1")
		}, "n1 committed position 400 in epoch 1 with n1 in sync; 2 replicas are wanted"},
		"the leader has not heard yet who is in sync": {func(f *insync) {
			f.assign(1, 1, "n1,n2", "n1", "n2", "n3")
			f.assign(1, 1, "n1,n2,n3", "n3")
			f.batch(1, 2, "n1", "n2")
			f.commits("n1", 1, "n1,n2")
		}, "n3, which is in sync, does not have it"},
		"one that was asked for is not counted": {func(f *insync) {
			f.assign(1, 1, "n1,n2", "n1", "n2", "n3")
			f.batch(1, 2, "n1", "n2", "n3")
			f.asks("n1", 1, "n1,n2,n3")
			f.commits("n1", 1, "n1,n2")
		}, "without counting n3, which may be in sync"},
		"one that is to go is not counted": {func(f *insync) {
			f.batch(1, 2, "n1", "n2", "n3")
			f.asks("n1", 1, "n1,n2")
			f.commits("n1", 1, "n1,n2")
		}, "without counting n3, which may be in sync"},
		"who joins lacks something": {func(f *insync) {
			f.assign(1, 1, "n1,n2", "n1", "n2", "n3")
			f.batch(1, 2, "n1", "n2")
			f.assign(2, 2, "n2", "n2", "n3")
			f.lead("n2", 2)
			f.asks("n2", 2, "n2,n3")
		}, "n2 asked in epoch 2 to have n3 in sync, which does not have the entry at position 300"},
		"a disk took one copy, and power the other, which was not flushed": {func(f *insync) {
			f.assign(1, 1, "n1,n2", "n1", "n2", "n3")
			f.batch(1, 2, "n1", "n2")
			f.commits("n1", 1, "n1,n2")
			f.healed(histories.HarmUnsynced, "n2")
			f.logs["n2"] = f.logs["n2"][:len(f.logs["n2"])-1]
			f.add("n2", histories.NodeEvent{Kind: histories.NodeOpened, End: f.end("n2"), Chain: f.chain("n2")})
			f.emptied("n1")
			f.assign(3, 3, "n3", "n3")
			f.lead("n3", 3)
		}, ""},
		"a leader lacks what was committed": {func(f *insync) {
			f.assign(1, 1, "n1,n2", "n1", "n2", "n3")
			f.batch(1, 2, "n1", "n2")
			f.commits("n1", 1, "n1,n2")
			f.assign(2, 3, "n3", "n3")
			f.lead("n3", 2)
		}, "rule 5, a leader has every committed entry: at 0.025s n3 began to lead epoch 2 without the entry at position 300, which was committed in epoch 1"},
		"an unclean election": {func(f *insync) {
			f.assign(1, 1, "n1,n2", "n1", "n2", "n3")
			f.batch(1, 2, "n1", "n2")
			f.commits("n1", 1, "n1,n2")
			f.version++
			f.add("n3", histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 3, Leader: 3, Voters: "n3", Version: f.version, Unclean: 2})
			f.lead("n3", 3)
		}, ""},
		"who had it have lost their disks": {func(f *insync) {
			f.assign(1, 1, "n1,n2", "n1", "n2", "n3")
			f.batch(1, 2, "n1", "n2")
			f.commits("n1", 1, "n1,n2")
			f.emptied("n1", "n2")
			f.assign(2, 3, "n3", "n3")
			f.lead("n3", 2)
		}, ""},
		"one of those who had it has": {func(f *insync) {
			f.assign(1, 1, "n1,n2", "n1", "n2", "n3")
			f.batch(1, 2, "n1", "n2")
			f.commits("n1", 1, "n1,n2")
			f.emptied("n2")
			f.assign(2, 3, "n3", "n3")
			f.lead("n3", 2)
		}, "n3 began to lead epoch 2 without the entry at position 300"},
		"a leader that is not in sync": {func(f *insync) {
			f.assign(2, 3, "n1,n2", "n3")
			f.lead("n3", 2)
		}, "n3 began to lead epoch 2, and is not in sync: n1, n2 are"},
		"two decisions of one version": {func(f *insync) {
			f.assign(2, 2, "n1,n2", "n2")
			f.version--
			f.assign(2, 3, "n2,n3", "n3")
		}, "n3 heard as version 2 that epoch 2 has n2, n3 in sync; another node had heard that epoch 2 has n1, n2"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newInSync()
			row.script(f)
			other := newInSync().events // another partition, where nothing is wrong
			for i := range f.events {
				f.events[i].Topic = 7
			}
			for i := range other {
				other[i].Topic = 8
			}
			r := invariants.NewPerPartition(append(f.events, other...), invariants.OneElected(), invariants.Decided(), invariants.CatchesUp(),
				invariants.Counted(), invariants.AllInSync(2, false), keptInSync(false, true, false), invariants.Offsets()).Check(t.Context(), f.ops)
			if row.want == "" {
				require.Equal(t, checker.Valid, r.Verdict, "%v", r.Anomalies)
				return
			}
			var all []string
			for _, a := range r.Anomalies {
				all = append(all, a.Explanation)
			}
			require.Contains(t, strings.Join(all, "\n"), row.want)
		})
	}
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
