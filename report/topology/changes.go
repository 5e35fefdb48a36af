package topology

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// lasting is how long after its end a fault may still be why the leader changes: a node has to be
// missed, another one elected, and who is back may get its partitions back.
const lasting = int64(10 * time.Second)

// explain names the fault or the promote after which each leadership but the first one began.
func explain(led []Leadership, run *recorded.Run, group int) {
	for i := 1; i < len(led); i++ {
		now := &led[i]
		s := strikeBefore(run.Timeline, &led[i-1], now)
		if s != nil {
			now.After = s.String()
		}
		promote := promoteOf(run.Events, now, group)
		switch {
		case promote == nil:
		case promote.Promote.Forced:
			now.After = strings.TrimPrefix(now.After+", promoted by force", ", ")
		case s == nil || s.Harm != histories.HarmLeadership: // else the strike was the promote
			now.After = strings.TrimPrefix(now.After+", promoted", ", ")
		}
	}
}

// promoteOf returns the note of the promote that began a leadership; nil: there is none.
func promoteOf(ev *histories.Events, l *Leadership, group int) *histories.Noted {
	for i := range ev.Notes {
		n := &ev.Notes[i]
		if n.Note == histories.NotePromote && n.Promote != nil && int(n.Part) == group && n.Node() == l.Node && n.Promote.Epoch == l.Epoch {
			return n
		}
	}
	return nil
}

// strikeBefore returns the latest strike that may be why the leadership passed on: one at the old
// leader if there is one, or else one at the new leader, or else any. nil: there is none.
func strikeBefore(faults timeline.Timeline, before, now *Leadership) *histories.Strike {
	var of [3]*histories.Strike
	for s := range faults.All(timeline.Between(now.From-lasting, now.From)) {
		switch {
		case slices.Contains(s.Nodes, before.Node) && s.From >= before.From || s.Harm == histories.HarmLeadership:
			of[0] = s
		case slices.Contains(s.Nodes, now.Node):
			of[1] = s
		default:
			of[2] = s
		}
	}
	return cmp.Or(of[0], of[1], of[2])
}

// Change is a change of leader of several partitions at once.
type Change struct {
	Leadership        // the new one of the first of them; Epoch 0: it is not the same for all
	Before     string // who led before; empty: nobody did
	Vacant     int64  // ns in which nobody led
	Parts      []int32
}

// Changes returns the changes of leaders in their order, the first leaders among them. Partitions
// whose leader changes alike within a second are one change.
func (t *Topology) Changes() []Change {
	var all []Change
	for i := range t.Partitions {
		p := &t.Partitions[i]
		for j, l := range p.Leaders {
			c := Change{Leadership: l, Parts: []int32{p.Number}}
			if j > 0 {
				c.Before, c.Vacant = p.Leaders[j-1].Node, l.From-p.Leaders[j-1].To
			}
			all = append(all, c)
		}
	}
	slices.SortStableFunc(all, func(a, b Change) int { return cmp.Compare(a.From, b.From) })
	var merged []Change
	for _, c := range all {
		at := slices.IndexFunc(merged, func(m Change) bool { return m.takes(&c) })
		if at < 0 {
			merged = append(merged, c)
			continue
		}
		m := &merged[at]
		m.Parts = append(m.Parts, c.Parts...)
		if m.Epoch != c.Epoch {
			m.Epoch = 0
		}
	}
	return merged
}

// takes reports whether a later change is the same one for another partition.
func (c *Change) takes(o *Change) bool {
	return o.From-c.From <= int64(time.Second) && c.Node == o.Node && c.Before == o.Before && c.After == o.After && !slices.Contains(c.Parts, o.Parts[0])
}

// Row is partitions that had the same leaders at about the same times.
type Row struct {
	Parts   []int32
	Leaders []Leadership // of the first of them
}

// Rows returns the partitions whose leaders are known, those that are alike in one row.
func (t *Topology) Rows() []Row {
	near := t.End / 200
	var rows []Row
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if len(p.Leaders) == 0 {
			continue
		}
		at := slices.IndexFunc(rows, func(r Row) bool {
			return slices.EqualFunc(r.Leaders, p.Leaders, func(a, b Leadership) bool {
				return a.Node == b.Node && max(a.From-b.From, b.From-a.From, a.To-b.To, b.To-a.To) <= near
			})
		})
		if at < 0 {
			rows = append(rows, Row{Leaders: p.Leaders})
			at = len(rows) - 1
		}
		rows[at].Parts = append(rows[at].Parts, p.Number)
	}
	return rows
}
