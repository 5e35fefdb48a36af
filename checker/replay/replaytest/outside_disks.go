package replaytest

import (
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// diskMeter derives from an event log how many bytes each power loss dropped. Each log counts as
// one file.
type diskMeter struct {
	upcoming []*histories.Strike
	affected []affectedLog
}

// affectedLog is a log whose node lost power.
type affectedLog struct {
	fault    *histories.Strike
	replica  *replay.Replica
	bytes    int64 // the unflushed bytes, until the restart shows how many were dropped
	reopened bool
}

func newDiskMeter(run *recorded.Run) *diskMeter {
	return &diskMeter{upcoming: slices.Collect(run.Timeline.All(timeline.Ever(), timeline.Harming(histories.HarmUnsynced)))}
}

// advance notes the logs that lost power before a time.
func (m *diskMeter) advance(state *replay.State, now int64) {
	for ; len(m.upcoming) > 0 && m.upcoming[0].From < now; m.upcoming = m.upcoming[1:] {
		for _, g := range state.Groups {
			for _, r := range g.Replicas {
				if slices.Contains(m.upcoming[0].Nodes, r.Node) {
					m.affected = append(m.affected, affectedLog{fault: m.upcoming[0], replica: r, bytes: max(r.End-r.Durable, 0)})
				}
			}
		}
	}
}

func (m *diskMeter) onReopen(r *replay.Replica) {
	for i := range m.affected {
		if l := &m.affected[i]; l.replica == r && !l.reopened {
			l.reopened, l.bytes = true, max(r.Prev.End-r.Prev.Log.CommonPrefix(r.Log).End(), 0)
		}
	}
}

// droppedByHeal returns the measurements, keyed by the history index of each fault's heal
// operation.
func (m *diskMeter) droppedByHeal(o *externalObserver) map[int64]*histories.Dropped {
	all := make(map[int64]*histories.Dropped)
	for _, l := range m.affected {
		if all[l.fault.Heal] == nil {
			all[l.fault.Heal] = new(histories.Dropped)
		}
		d, g, node := all[l.fault.Heal], l.replica.Group, l.replica.Node
		if !slices.Contains(d.Nodes, node) {
			d.Nodes = append(d.Nodes, node)
		}
		if l.reopened && l.bytes == 0 {
			continue
		}
		parts := slices.DeleteFunc(slices.Sorted(maps.Keys(o.run.Topics)), func(part int32) bool { return !o.stores(g, part) })
		d.Files = append(d.Files, histories.DroppedFile{
			Node: node, Path: fmt.Sprintf("log-%x-%d", g.ID.Topic, g.ID.Part), Bytes: l.bytes, Parts: parts,
		})
	}
	return all
}
