package external

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// The kinds of observed faults. The monitor infers these from symptoms that no injected fault
// explains, and records them in the history like injections.
const (
	// observedOutage starts when a node stops responding, and lasts until it is in sync again. The
	// cause is unknown, so the node may have lost its disk. Data loss that only a lost disk could
	// explain is reported as unspecified behavior, not as a violation.
	observedOutage       = "outage"
	observedLag          = "lag"      // a node responds, but is out of the ISR
	observedLeaderChange = "handover" // a leader changed while all nodes were healthy
)

// detectUncleanElections records a note if a new leader was outside the ISR when the partition last
// had a leader. An operator may have forced an unclean election, which the settings would not show.
// The replica may also have caught up between two polls, which is certain if the previous leader is
// still in the ISR.
func (m *monitor) detectUncleanElections(old target.View) {
	for _, part := range slices.Sorted(maps.Keys(old.Partitions)) {
		previous, current := old.Partitions[part], m.view.Partitions[part]
		if previous.Leader != "" {
			m.outOfSync[part] = without(previous.Behind, []harness.NodeID{previous.Leader})
		}
		if n := current.Leader; slices.Contains(m.outOfSync[part], n) && !slices.Contains(current.InSync, previous.Leader) {
			op := histories.NewNote(histories.NoteDoubt)
			op.Err = fmt.Sprintf("%s became leader of partition %d while out of sync, so its election may have been forced",
				n, part)
			m.writeOp(op)
		}
	}
}

// updateObservedFault starts or ends a node's observed fault, and reports whether one is active or
// has just ended. injected means that an injected fault may explain why nodes lag.
func (m *monitor) updateObservedFault(n harness.NodeID, injected bool, before changeCounters) bool {
	s, up := m.nodeStates[n], m.isUp(n)
	healthy, previous := up && !m.isLagging(n), s.faultKind
	before.missedPolls = s.missedPolls
	if !up {
		s.missedPolls++
	}
	if s.activeInjections == 0 {
		s.expectDown, s.recovering = s.expectDown && !up, s.recovering && !healthy
	}
	current := s.faultKind
	switch {
	case healthy:
		current = ""
	case !up && !s.expectDown:
		current = observedOutage
	case current == "" && !injected:
		current = observedLag
	}
	if current == previous {
		return current != ""
	}
	if previous != "" {
		op := newObservedHealOp(previous, s.faultID, string(n))
		op.Effect = strings.TrimSuffix(describeSymptom(previous)+", "+m.describeChangesSince(s.countersAtFault), ", ")
		m.writeOp(op)
	}
	if previous == observedOutage {
		m.writeOp(histories.NewNote(histories.NoteCaughtUp, string(n)))
	}
	s.faultKind = current
	if current != "" {
		m.lastFaultID++
		s.faultID, s.countersAtFault = m.lastFaultID, before
		event := histories.Event{Strike: s.faultID, Harm: histories.HarmNone}
		if current == observedOutage {
			event.Harm = histories.HarmDisk
		}
		op := newObservedFaultOp(current, event, string(n))
		op.Effect = describeSymptom(current)
		m.writeOp(op)
	}
	return true
}

// newObservedFaultOp returns the history entry that starts a fault of which only the symptom is
// known. The caller sets e.Strike to the fault's ID, and e.Harm to the worst damage that it may
// have done. Its mechanism (Traits) is unknown, but it certainly took effect (Outcome).
func newObservedFaultOp(name string, e histories.Event, nodes ...string) histories.Op {
	e.Traits, e.Outcome = histories.Unclassified, histories.OutcomeEffective
	return histories.NewInject(name, e, nodes...)
}

// newObservedHealOp returns the op that ends an observed fault.
func newObservedHealOp(name string, faultID int, nodes ...string) histories.Op {
	op := histories.NewHeal(name, faultID, nodes...)
	op.Event.Outcome = histories.OutcomeEffective
	return op
}

func describeSymptom(kind string) string {
	if kind == observedOutage {
		return "observed: it did not respond"
	}
	return "observed: it was out of sync"
}
