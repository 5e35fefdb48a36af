package groups

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// This file judges who owns a partition, and whose commits count.

// owners is what the coordinator has told the members so far. Its values are answered joins and
// heartbeats.
type owners struct {
	*check
	told      map[string]*act  // by member: the one that gave it its generation
	since     map[tenant]*act  // the one that gave it a partition that it has held ever since
	given     map[int32][]*act // by partition: those that gave it to somebody
	joins     []*act           // all that are joins
	dealt     map[dealt]*act   // the first of each
	committed int64            // the index of the first acknowledged commit
}

// dealt is a partition in one generation of the classic protocol.
type dealt struct {
	generation int64
	part       int32
}

func (k *check) owners() {
	o := &owners{check: k, told: make(map[string]*act), since: make(map[tenant]*act), given: make(map[int32][]*act), dealt: make(map[dealt]*act), committed: histories.Never}
	coordinators := make(map[string]bool)
	for _, a := range k.acts {
		switch f := a.inv.F; {
		case f == histories.Commit && a.ok():
			o.committed = min(o.committed, a.done.Index)
			coordinators[a.done.Node] = true
			k.figures["coordinators"] = float64(len(coordinators))
			o.accepted(a)
		case f == histories.Commit && a.done.Member.Told == histories.ToldFenced:
			k.figures["fenced_commits"]++
		case (f == histories.Join || f == histories.Heartbeat) && a.ok():
			o.answered(a)
		}
	}
}

// answered takes an answered join or heartbeat.
func (o *owners) answered(a *act) {
	had, has := a.inv.Member, a.done.Member
	if a.inv.F == histories.Join {
		o.joins = append(o.joins, a)
	}
	if a.inv.F == histories.Join || has.Generation != had.Generation {
		o.told[has.Name] = a
	}
	if has.Protocol == histories.ProtocolConsumer && has.Generation > 0 {
		for _, part := range had.Parts {
			o.kept(a, part)
		}
	}
	for _, part := range has.Parts {
		if a.inv.F == histories.Join && has.Protocol != histories.ProtocolConsumer && has.Generation > 0 {
			o.deal(a, part)
		}
		if had.Owns(part) {
			continue
		}
		if all := o.given[part]; len(all) > 0 && all[len(all)-1].who() != a.who() {
			o.figures["handovers"]++
		}
		o.since[tenant{has.Name, part}], o.given[part] = a, append(o.given[part], a)
	}
}

// deal judges a partition that a join of the classic protocol gave to its member. A static member
// hands its partitions on to its next life within a generation.
func (o *owners) deal(a *act, part int32) {
	m := a.done.Member
	first := o.dealt[dealt{m.Generation, part}]
	// A group without members and offsets may be removed, and then counts its generations anew.
	if first == nil || first.done.Index < a.inv.Index && o.committed > first.done.Index {
		o.dealt[dealt{m.Generation, part}] = a
		return
	}
	if first.who() == a.who() || m.Instance != "" && m.Instance == first.done.Member.Instance {
		return
	}
	o.set.Add(checker.Anomaly{
		Class: checker.TwoOwners, Part: part, Witnesses: witnesses(first, a),
		Explanation: fmt.Sprintf("partition %d had two owners in generation %d: %s assigned it to %s at %s, and %s to %s at %s",
			part, m.Generation, first.node(), first.who(), first.at(), a.node(), a.who(), a.at()),
	})
}

// kept judges a heartbeat of KIP-848 whose member still had a partition. The answer shows that the
// member was alive all the time, unless another coordinator gave it: that may be a former one.
func (o *owners) kept(a *act, part int32) {
	since := o.since[tenant{a.who(), part}]
	for _, other := range slices.Backward(o.given[part]) {
		if since == nil || other.done.Index <= since.done.Index {
			return
		}
		if other.inv.Index > since.done.Index && other.done.Index < a.inv.Index && other.done.Node == a.done.Node {
			o.set.Add(checker.Anomaly{
				Class: checker.TwoOwners, Part: part, Witnesses: witnesses(since, other, a),
				Explanation: fmt.Sprintf("partition %d had two owners: %s assigned it to %s at %s, while %s had held it since %s, and was still a member at %s",
					part, other.node(), other.who(), other.at(), a.who(), since.at(), a.at()),
			})
			delete(o.since, tenant{a.who(), part}) // it is told once
			return
		}
	}
}

// accepted judges an acknowledged commit. It is stale if, before it began, the coordinator had told
// somebody what fences it.
func (o *owners) accepted(c *act) {
	m, told := c.inv.Member, o.told[c.who()]
	if told == nil || m.Generation == 0 {
		return
	}
	fencing := o.joins
	if m.Protocol == histories.ProtocolConsumer {
		fencing = o.given[c.inv.Part]
	}
	for _, a := range slices.Backward(fencing) {
		if a.done.Index < told.inv.Index {
			return
		}
		newer, how := a.done.Member, ""
		switch {
		case a.done.Index > c.inv.Index:
			continue
		case fences(newer, m):
			how = fmt.Sprintf("had given %s generation %d", a.who(), newer.Generation)
		case m.Instance != "" && newer.Instance == m.Instance && newer.Name != m.Name && a.inv.Index > told.done.Index:
			how = fmt.Sprintf("had reassigned its instance ID %s to %s", m.Instance, a.who())
		default:
			continue
		}
		o.set.Add(checker.Anomaly{
			Class: checker.StaleCommit, Part: c.inv.Part, Offsets: []int64{c.inv.Offset}, Witnesses: witnesses(told, a, c),
			Explanation: fmt.Sprintf("%s accepted %s's commit of offset %d in partition %d with generation %d at %s, although %s %s at %s",
				c.node(), c.who(), c.inv.Offset, c.inv.Part, m.Generation, c.at(), a.node(), how, a.at()),
		})
		return
	}
}
