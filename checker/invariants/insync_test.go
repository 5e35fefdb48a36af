package invariants_test

import (
	"bytes"
	"cmp"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/checker/recorded"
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

func (f *insync) setting(nameAndValue string) {
	note := histories.NewNote(histories.NoteSetting)
	note.Event = &histories.Event{Setting: nameAndValue}
	f.log(note)
}

// partitioned makes the events those of one partition's log.
func (f *forger) partitioned() {
	for i := range f.events {
		f.events[i].Topic = cmp.Or(f.events[i].Makes, 7)
	}
}

func (f *insync) verbs() map[string]any {
	all := f.forger.verbs()
	maps.Copy(all, map[string]any{
		"assign": f.assign, "lead": f.lead, "commits": f.commits, "asks": f.asks, "emptied": f.emptied,
		"torn": f.torn, "leads-alone": f.leadsAlone, "setting": f.setting,
	})
	return all
}

func TestInSync(t *testing.T) {
	stories(t, "insync", newInSync, func(f *insync, _ string) checker.Result {
		other := newInSync().events // another partition, where nothing is wrong
		f.partitioned()
		for i := range other {
			other[i].Topic = 8
		}
		return invariants.NewPerPartition(append(f.events, other...), invariants.OneElected(), invariants.Decided(), invariants.CatchesUp(),
			invariants.Counted(), invariants.AllInSync(2, false), keptInSync(false, true, 0), invariants.Offsets()).Check(t.Context(), f.ops)
	})
}

func TestSingleRulesInSync(t *testing.T) {
	for _, file := range []string{"leaves", "joins", "settings", "last", "acts", "electable", "clean", "withdraws"} {
		stories(t, file, newInSync, func(f *insync, with string) checker.Result {
			rule, ok := map[string]invariants.Rule{
				"leaves": invariants.Leaves(2), "joins": invariants.Joins(), "settings": invariants.Configured(), "acts": invariants.Acts(time.Second),
				"last": keptInSync(true, false, 0), "eligible": keptInSync(true, false, 2), "unclean": keptInSync(false, true, 0),
				"electable": invariants.Electable(), "clean": invariants.Clean(), "best": invariants.Best(), "withdraws": invariants.Withdraws(),
			}[cmp.Or(strings.TrimPrefix(strings.TrimPrefix(with, "kept"), "uncopied"), file)]
			require.True(t, ok, with)
			rules := []invariants.Rule{rule}
			switch with {
			case "best", "kept":
				rules = []invariants.Rule{keptInSync(true, false, 0), rule}
			case "uncopied":
				rules = []invariants.Rule{invariants.Kept(invariants.Losses{Exposure: invariants.Uncopied, Chosen: invariants.OutOfSync(false)}), rule}
			}
			f.partitioned()
			return invariants.NewPerPartition(nil, rules...).Check(t.Context(), recorded.Of(f.ops).WithNodeLog(packed(t, f.events)))
		})
	}
}

// packed returns events as a real run has them: each is valid for its turn only.
func packed(t *testing.T, events []histories.NodeEvent) *recorded.NodeLog {
	var file []byte
	for i := range events {
		file = append(histories.AppendNodeEvent(file, &events[i]), '\n')
	}
	log, err := recorded.ReadNodeLog(bytes.NewReader(file))
	require.NoError(t, err)
	return log
}

// keptInSync is the rule about losses in mode isr.
func keptInSync(lossy, unclean bool, eligible int) invariants.Rule {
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
