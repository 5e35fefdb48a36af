package topology

import (
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// observer turns the harness's notes into observations of leaders.
type observer struct {
	state    *replay.State
	groups   int
	promoted map[int]*histories.Noted // the latest promotion in each replication group
}

// notedLeaders finds the leaders of a run that has neither event logs nor samples. A response alone
// shows no leader, because nodes may forward requests. It only confirms that the noted leader of a
// replication group also leads that partition.
func notedLeaders(run *recorded.Run, state *replay.State, groups int) {
	o := &observer{state, groups, make(map[int]*histories.Noted)}
	notes, first := run.Events.Notes, make(map[int]string)
	for i := range notes {
		if n := &notes[i]; n.Note == histories.NoteGroup {
			first[int(n.Part)] = run.Events.LeaderAt(int(n.Part), n.Index+1)
		}
	}
	noteUntil := func(index int64) {
		for ; len(notes) > 0 && notes[0].Index <= index; notes = notes[1:] {
			o.note(&notes[0])
		}
	}
	for i := range run.Sends {
		if send := &run.Sends[i]; send.Type == histories.OK && send.Node != "" {
			noteUntil(send.Done)
			unknown := !o.applyPromotion(send.Part) && state.Group(replay.ObservedLog(send.Part)) == nil
			if unknown && send.Node == first[histories.GroupOf(send.Part, groups)] {
				o.leads(send.Node, send.Part, send.Return)
			}
		}
	}
	noteUntil(histories.Never)
}

// note handles promotions, and the leaders that the harness noted after the recovery.
func (o *observer) note(n *histories.Noted) {
	switch {
	case n.Note == histories.NotePromote && n.Promote != nil:
		o.promoted[int(n.Part)] = n
		for _, g := range o.state.Groups {
			if part := g.ID.Part; g.ID == replay.ObservedLog(part) && histories.GroupOf(part, o.groups) == int(n.Part) {
				o.promote(n, part)
			}
		}
	case n.Note == histories.NoteLeader:
		o.applyPromotion(n.Part)
		o.leads(n.Node(), n.Part, n.Time)
	}
}

// applyPromotion reports whether a partition's group has had a promotion. A partition that appears
// for the first time starts with the promoted leader.
func (o *observer) applyPromotion(part int32) bool {
	n := o.promoted[histories.GroupOf(part, o.groups)]
	if n != nil && o.state.Group(replay.ObservedLog(part)) == nil {
		o.promote(n, part)
	}
	return n != nil
}

func (o *observer) promote(n *histories.Noted, part int32) {
	o.state.Observe(replay.Observation{Time: n.Time, Log: replay.ObservedLog(part), Leader: n.Node(), Epoch: &n.Promote.Epoch})
	o.leads(n.Node(), part, n.Time) // begins the term if the epoch was used before
}

func (o *observer) leads(node string, part int32, at int64) {
	o.state.Observe(replay.Observation{Time: at, Log: replay.ObservedLog(part), Leader: node})
}
