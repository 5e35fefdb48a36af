package groups

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/histories"
)

// This file checks that each partition has one owner, and that fenced members cannot commit.

// ownership tracks the assignments that the coordinator has sent so far. The operations in it are
// successful joins and heartbeats.
type ownership struct {
	*checkState
	generationFrom map[string]*operation                // by member: the response with its current generation
	ownedSince     map[memberPartition]*operation       // the response that began the member's current ownership
	assignments    map[int32][]*operation               // by partition: the responses that assigned it
	joins          []*operation                         // all successful joins
	classicOwners  map[generationPartition][]*operation // the assignments in each generation
	firstCommit    int64                                // the index of the first acknowledged commit
}

// generationPartition is a partition in one generation of the classic protocol.
type generationPartition struct {
	generation int64
	part       int32
}

func (cs *checkState) checkOwnership() {
	o := &ownership{
		checkState:     cs,
		generationFrom: make(map[string]*operation),
		ownedSince:     make(map[memberPartition]*operation),
		assignments:    make(map[int32][]*operation),
		classicOwners:  make(map[generationPartition][]*operation),
		firstCommit:    histories.Never,
	}
	coordinators := make(map[string]bool)
	for _, a := range cs.ops {
		switch f := a.inv.F; {
		case f == histories.Commit && a.ok():
			o.firstCommit = min(o.firstCommit, a.done.Index)
			coordinators[a.done.Node] = true
			cs.metrics["coordinators"] = float64(len(coordinators))
			o.checkStaleCommit(a)
		case f == histories.Commit && a.done.Member.Told == histories.ToldFenced:
			cs.metrics["fenced_commits"]++
		case (f == histories.Join || f == histories.Heartbeat) && a.ok():
			o.applyAssignment(a)
		}
	}
}

// applyAssignment checks and records a successful join or heartbeat.
func (o *ownership) applyAssignment(a *operation) {
	before, after := a.inv.Member, a.done.Member
	if a.inv.F == histories.Join {
		o.joins = append(o.joins, a)
	}
	if a.inv.F == histories.Join || after.Generation != before.Generation {
		o.generationFrom[after.Name] = a
	}
	if after.Protocol == histories.ProtocolConsumer && after.Generation > 0 {
		for _, part := range before.Parts {
			o.checkRetainedPartition(a, part)
		}
	}
	for _, part := range after.Parts {
		if a.inv.F == histories.Join && after.Protocol != histories.ProtocolConsumer && after.Generation > 0 {
			o.checkClassicAssignment(a, part)
		}
		if before.Owns(part) {
			continue
		}
		if all := o.assignments[part]; len(all) > 0 && all[len(all)-1].memberName() != a.memberName() {
			o.metrics["handovers"]++
		}
		o.ownedSince[memberPartition{after.Name, part}], o.assignments[part] = a, append(o.assignments[part], a)
	}
}

// checkClassicAssignment checks that the classic protocol assigns a partition to one member per
// generation. It prefers the latest conflict with the same coordinator, because a loss that explains
// the conflict with the first assignment need not explain that one.
func (o *ownership) checkClassicAssignment(a *operation, part int32) {
	key := generationPartition{a.done.Member.Generation, part}
	earlier := o.classicOwners[key]
	// A group without members and offsets may be deleted, and its generations then start over.
	if len(earlier) == 0 || earlier[0].done.Index < a.inv.Index && o.firstCommit > earlier[0].done.Index {
		o.classicOwners[key] = []*operation{a}
		return
	}
	o.classicOwners[key] = append(earlier, a)
	conflictsAtSameNode := func(previous *operation) bool { return previous.done.Node == a.done.Node && !isSameOwner(previous, a) }
	rival := cmp.Or(search.Last(earlier, conflictsAtSameNode), earlier[0])
	if !isSameOwner(rival, a) {
		o.reportTwoOwners(rival, a, part)
	}
}

// isSameOwner compares two assignments of one generation. A restarted static member inherits its
// partitions.
func isSameOwner(a, b *operation) bool {
	instance := a.done.Member.Instance
	return a.memberName() == b.memberName() || instance != "" && instance == b.done.Member.Instance
}

func (o *ownership) reportTwoOwners(first, a *operation, part int32) {
	m := a.done.Member
	o.findings.Addf(checker.Anomaly{Class: checker.TwoOwners, Part: part, Witnesses: witnesses(first, a)},
		"partition %d had two owners in generation %d: %s assigned it to %s at %s, and %s to %s at %s",
		part, m.Generation, first.node(), first.memberName(), first.doneTime(), a.node(), a.memberName(), a.doneTime())
}

// checkRetainedPartition checks a KIP-848 heartbeat from a member that still owned a partition. The
// response shows that the member's session never expired, so the partition must not have been
// reassigned. Assignments by another coordinator are ignored, because one of the two may be
// deposed.
func (o *ownership) checkRetainedPartition(a *operation, part int32) {
	since := o.ownedSince[memberPartition{a.memberName(), part}]
	for _, other := range slices.Backward(o.assignments[part]) {
		if since == nil || other.done.Index <= since.done.Index {
			return
		}
		if other.inv.Index > since.done.Index && other.done.Index < a.inv.Index && other.done.Node == a.done.Node {
			o.findings.Addf(checker.Anomaly{Class: checker.TwoOwners, Part: part, Witnesses: witnesses(since, other, a)},
				"partition %d had two owners: %s assigned it to %s at %s, while %s had held it since %s, and was still a member at %s",
				part, other.node(), other.memberName(), other.doneTime(), a.memberName(), since.doneTime(), a.doneTime())
			delete(o.ownedSince, memberPartition{a.memberName(), part}) // report it only once
			return
		}
	}
}

// checkStaleCommit checks an acknowledged commit. It is stale if, before it began, the coordinator
// had sent an assignment that fences it.
func (o *ownership) checkStaleCommit(c *operation) {
	m, granted := c.inv.Member, o.generationFrom[c.memberName()]
	if granted == nil || m.Generation == 0 {
		return
	}
	fencing := o.joins
	if m.Protocol == histories.ProtocolConsumer {
		fencing = o.assignments[c.inv.Part]
	}
	for _, a := range slices.Backward(fencing) {
		if a.done.Index < granted.inv.Index {
			return
		}
		newer, evidence := a.done.Member, ""
		switch {
		case a.done.Index > c.inv.Index:
			continue
		case fences(newer, m):
			evidence = fmt.Sprintf("had given %s generation %d", a.memberName(), newer.Generation)
		case m.Instance != "" && newer.Instance == m.Instance && newer.Name != m.Name && a.inv.Index > granted.done.Index:
			evidence = fmt.Sprintf("had reassigned its instance ID %s to %s", m.Instance, a.memberName())
		default:
			continue
		}
		o.findings.Add(checker.Anomaly{
			Class: checker.StaleCommit, Part: c.inv.Part, Offsets: []int64{c.inv.Offset}, Witnesses: witnesses(granted, a, c),
			Explanation: fmt.Sprintf("%s accepted %s's commit of offset %d in partition %d with generation %d at %s, although %s %s at %s",
				c.node(), c.memberName(), c.inv.Offset, c.inv.Part, m.Generation, c.doneTime(), a.node(), evidence, a.doneTime()),
		})
		return
	}
}
