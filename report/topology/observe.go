package topology

import (
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// observer turns client responses and operator notes into observations of leaders.
type observer struct {
	state    *replay.State
	groups   int
	promoted map[int]*histories.Noted // the latest promotion in each replication group
}

// observeLeaders infers the leaders of a run without event logs: a node that acknowledges a send
// leads. After a promotion, acknowledgements no longer count: the deposed leader may still respond.
func observeLeaders(run *recorded.Run, state *replay.State, groups int) {
	o := &observer{state, groups, make(map[int]*histories.Noted)}
	notes := run.Events.Notes
	noteUntil := func(index int64) {
		for ; len(notes) > 0 && notes[0].Index <= index; notes = notes[1:] {
			o.note(&notes[0])
		}
	}
	for i := range run.Sends {
		if send := &run.Sends[i]; send.Type == histories.OK && send.Node != "" {
			noteUntil(send.Done)
			if !o.applyPromotion(send.Part) {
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
