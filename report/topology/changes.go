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

// attributionWindow is how long after a fault ends a leader change can still be attributed to it.
// It allows for failure detection, an election, and leadership moving back to a restarted node.
const attributionWindow = int64(10 * time.Second)

// attributeLeaderChanges sets After on every leadership except the first, to the fault or promotion
// that preceded it.
func attributeLeaderChanges(leaders []Leadership, run *recorded.Run, group int) {
	for i := 1; i < len(leaders); i++ {
		current := &leaders[i]
		injection := precedingFault(run.Timeline, &leaders[i-1], current)
		if injection != nil {
			current.After = injection.String()
		}
		promotion := findPromotion(run.Events, current, group)
		switch {
		case promotion == nil:
		case promotion.Promote.Forced:
			current.After = strings.TrimPrefix(current.After+", promoted by force", ", ")
		case injection == nil || injection.Harm != histories.HarmLeadership: // otherwise the injected fault was the promotion itself
			current.After = strings.TrimPrefix(current.After+", promoted", ", ")
		}
	}
}

// findPromotion returns the history entry of the promotion (manual failover) that started a
// leadership, or nil.
func findPromotion(ev *histories.Events, l *Leadership, group int) *histories.Noted {
	for i := range ev.Notes {
		n := &ev.Notes[i]
		if isPromotion(n, group) && n.Node() == l.Node && n.Promote.Epoch == l.Epoch {
			return n
		}
	}
	return nil
}

// precedingFault returns the latest fault injection that could explain a leader change, or nil. It
// prefers a fault on the old leader or one that moves leadership, then a fault on the new leader,
// and then any other.
func precedingFault(faults timeline.Timeline, previous, current *Leadership) *histories.Strike {
	var candidates [3]*histories.Strike
	for injection := range faults.All(timeline.Between(current.From-attributionWindow, current.From)) {
		switch {
		case slices.Contains(injection.Nodes, previous.Node) && injection.From >= previous.From ||
			injection.Harm == histories.HarmLeadership:
			candidates[0] = injection
		case slices.Contains(injection.Nodes, current.Node):
			candidates[1] = injection
		default:
			candidates[2] = injection
		}
	}
	return cmp.Or(candidates[0], candidates[1], candidates[2])
}

// Change is a leader change that affected one or more partitions at about the same time.
type Change struct {
	Leadership        // the first partition's new leadership; Epoch is 0 if the epochs differ
	Before     string // the previous leader, or "" if there was none
	Vacant     int64  // time without a leader, in ns
	Parts      []int32
}

// Changes returns the leader changes in time order, including the initial leaders. Identical
// changes to different partitions within one second are merged.
func (t *Topology) Changes() []Change {
	var all []Change
	for i := range t.Partitions {
		p := &t.Partitions[i]
		for j, l := range p.Leaders {
			c := Change{Leadership: l, Parts: []int32{p.Number}}
			if j > 0 {
				previous := slices.MaxFunc(p.Leaders[:j], func(a, b Leadership) int { return cmp.Or(cmp.Compare(a.To, b.To), cmp.Compare(a.From, b.From)) })
				c.Before, c.Vacant = previous.Node, max(0, l.From-previous.To)
			}
			all = append(all, c)
		}
	}
	slices.SortStableFunc(all, func(a, b Change) int { return cmp.Compare(a.From, b.From) })
	var merged []Change
	for _, c := range all {
		index := slices.IndexFunc(merged, func(m Change) bool { return m.canMerge(&c) })
		if index < 0 {
			merged = append(merged, c)
			continue
		}
		m := &merged[index]
		m.Parts = append(m.Parts, c.Parts...)
		if m.Epoch != c.Epoch {
			m.Epoch = 0
		}
	}
	return merged
}

// canMerge reports whether other, a later change, is the same change for a different partition.
func (c *Change) canMerge(other *Change) bool {
	return other.From-c.From <= int64(time.Second) && c.Node == other.Node && c.Before == other.Before &&
		c.After == other.After &&
		!slices.Contains(c.Parts, other.Parts[0])
}

// Row is a set of partitions that had the same leaders at about the same times.
type Row struct {
	Parts   []int32
	Leaders []Leadership // the first partition's leaders
}

// Rows groups the partitions by leader history. It omits partitions with no known leader.
func (t *Topology) Rows() []Row {
	tolerance := t.End / 200
	var rows []Row
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if len(p.Leaders) == 0 {
			continue
		}
		index := slices.IndexFunc(rows, func(r Row) bool {
			return slices.EqualFunc(r.Leaders, p.Leaders, func(a, b Leadership) bool {
				return a.Node == b.Node && max(a.From-b.From, b.From-a.From, a.To-b.To, b.To-a.To) <= tolerance
			})
		})
		if index < 0 {
			rows = append(rows, Row{Leaders: p.Leaders})
			index = len(rows) - 1
		}
		rows[index].Parts = append(rows[index].Parts, p.Number)
	}
	return rows
}
