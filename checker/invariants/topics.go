package invariants

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/assay-project/assay/histories"
)

// authority is the group that says which topics there are.
const authority int32 = 0

// deletion is one request of a client to delete a topic, or to make a new one of that name: where
// an earlier one has come back with an old log, the operator deletes it for that.
type deletion struct {
	topic string
	makes bool
	from  int64 // ns
	until int64 // ns, when the client was answered or gave up
}

// asked notes when a client asks for a topic to be deleted. A refused delete does not count. A
// refused create does: the operator deletes the old topic that was in its way.
func (s *state) asked(op, done *histories.Op) {
	if op.F != histories.Create && (op.F != histories.Delete || done != nil && done.Type == histories.Fail) {
		return
	}
	d := deletion{topic: op.Topic, makes: op.F == histories.Create, from: op.Time, until: math.MaxInt64}
	if done != nil {
		d.until = done.Time
	}
	s.deletes = append(s.deletes, d)
}

// deleted reports whether a client had asked by a time to delete the topic that an entry makes.
func (s *state) deleted(makes *entry, now int64) bool {
	return slices.ContainsFunc(s.deletes, func(d deletion) bool {
		return d.topic == makes.Name && !d.makes && d.until >= makes.Time && d.from <= now
	})
}

// Deleted is the rule that a topic is deleted only when somebody has asked for that since it was
// made. What is deleted without that has lost its name to another topic, or was taken for an
// earlier one of that name, and its messages are gone.
func Deleted() Rule {
	return Rule{
		Number: numberDeleted, Name: "only what somebody wants to be deleted is",
		on: []histories.NodeEventKind{histories.NodeAppended},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			if e.Deletes == 0 || !n.wrote(e) {
				return ""
			}
			made := s.made[e.Deletes]
			wanted := func(d deletion) bool {
				return d.topic == e.Name && d.from <= e.Time && d.until >= made && (!d.makes || d.from > made)
			}
			if slices.ContainsFunc(s.deletes, wanted) || s.outdated(n, e, made) {
				return ""
			}
			return fmt.Sprintf("%s deleted topic %s at position %d, and nobody had asked for that since it was made at %s", n.name, e.Name, e.From, histories.Seconds(made))
		},
	}
}

// outdated reports whether the authority has an earlier topic of that name, or none, because it has
// lost the end of its log. The other groups follow it then, but a topic that only they have goes
// only if they have no messages of it.
func (s *state) outdated(n *node, e *histories.NodeEvent, made int64) bool {
	g := s.groups[authority]
	if g == nil || len(g.leaders) == 0 {
		return false
	}
	leader := g.leaders[slices.Max(slices.Collect(maps.Keys(g.leaders)))]
	has := uint64(0)
	for _, x := range leader.log {
		switch {
		case x.Name != e.Name:
		case x.Makes != 0:
			has = x.Makes
		case x.Deletes == has:
			has = 0
		}
	}
	if has == 0 {
		return n.group != g && !slices.ContainsFunc(n.log, func(x *entry) bool { return x.Topic == e.Deletes })
	}
	return s.made[has] < made
}
