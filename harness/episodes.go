package harness

import (
	"cmp"
	"slices"
	"strings"
)

// Observed cluster states that a step of an episode can wait for, in any environment. An episode is
// an ordered group of fault injections, such as "isolate the leader, then kill its successor". Each
// injection (a Strike) is one step.
const (
	StateLeader      Moment = "leader"      // a partition has a reachable leader
	StateNewLeader   Moment = "new-leader"  // another node has taken over a partition
	StateNoLeader    Moment = "no-leader"   // a partition has no running leader
	StateShrunkISR   Moment = "shrunk-isr"  // a replica has left the ISR
	StateCatchingUp  Moment = "catching-up" // a replica is reachable, and not yet in sync
	StateCaughtUp    Moment = "caught-up"   // the replicas are in sync
	StateReassigning Moment = "reassigning" // a reassignment, or its reversal, is in progress
	StateReassigned  Moment = "reassigned"  // all partitions have left the node
	StateRareLog     Moment = "rare-log"    // a server logs a line that did not occur while the cluster was healthy
	StateSoleISR     Moment = "sole-isr"    // a reachable leader is the only in-sync replica
	StateRestarted   Moment = "restarted"   // the nodes are healed, and have finished starting
	StateRecovered   Moment = "recovered"   // all earlier steps are healed, and the cluster is healthy
)

// ObservedStates returns the states that episodes can wait for.
func ObservedStates() []Moment {
	return []Moment{
		StateLeader, StateNewLeader, StateNoLeader, StateShrunkISR, StateCatchingUp, StateCaughtUp,
		StateReassigning, StateReassigned, StateRareLog, StateSoleISR, StateRestarted, StateRecovered,
	}
}

// Episodic reports whether the plan consists of episodes. Such a plan needs no particular
// Test.Time, because it decides itself how long the clients keep running.
func (p Plan) Episodic() bool {
	return slices.ContainsFunc(p.Strikes, func(s Strike) bool { return s.Episode != 0 })
}

// Sort orders the injections by time, or by episode. The sort is stable, because the order of an
// episode's steps breaks ties between simultaneous ones.
func (p Plan) Sort() {
	slices.SortStableFunc(p.Strikes, func(a, b Strike) int {
		if a.Episode != 0 || b.Episode != 0 {
			return cmp.Compare(a.Episode, b.Episode)
		}
		return cmp.Compare(a.At, b.At)
	})
}

// Without returns a copy of the plan that has no TimeLimit and omits the injections with the given
// IDs. IDs and episode numbers are preserved. An injection scheduled relative to a removed one
// keeps its time, and one that reused its nodes inherits its node selection. Waits for the effects
// of a removed injection are dropped.
func (p Plan) Without(ids ...int) Plan {
	p.Strikes, p.TimeLimit = slices.Clone(p.Strikes), 0
	for _, id := range ids {
		i := slices.IndexFunc(p.Strikes, func(s Strike) bool { return s.ID == id })
		if i < 0 {
			continue
		}
		removed := p.Strikes[i]
		p.Strikes = slices.Delete(p.Strikes, i, i+1)
		successor := 0 // the injection that now selects the nodes of the removed one
		for j := range p.Strikes {
			s := &p.Strikes[j]
			s.detachFrom(&removed)
			switch {
			case s.NodesOf == 0 || s.NodesOf != id:
			case successor == 0:
				s.copyNodeSelection(&removed)
				successor = s.ID
			default:
				s.NodesOf = successor
			}
		}
	}
	return p
}

// detachFrom repairs the references to a removed injection, except NodesOf.
func (s *Strike) detachFrom(removed *Strike) {
	if s.After != 0 && s.After == removed.ID {
		s.After, s.At = removed.After, s.At+removed.At
	}
	if i := slices.Index(s.Except, removed.ID); i >= 0 {
		s.Except = slices.Concat(s.Except[:i], s.Except[i+1:])
	}
	for _, w := range []**When{&s.When, &s.SwapWhen, &s.HealWhen} {
		if *w != nil && (*w).Of != 0 && (*w).Of == removed.ID {
			*w = nil
		}
	}
	// The removed step kept this fault active until the cluster had reacted to it.
	w := removed.When
	if w != nil && w.Of != 0 && w.Of == s.ID && s.HealWhen == nil && removed.At < s.At+s.For &&
		(w.Moment == StateNewLeader || w.Moment == StateShrunkISR) {
		s.HealWhen = w
	}
}

// copyNodeSelection makes s select its nodes as another injection does.
func (s *Strike) copyNodeSelection(other *Strike) {
	s.Nodes, s.NodesOf, s.Except, s.Pick = other.Nodes, other.NodesOf, other.Except, other.Pick
	head, _, _ := strings.Cut(other.Fault, "@")
	head, _, _ = strings.Cut(head, "/")
	selectsItself := len(s.Nodes) > 0 || strings.Contains(s.Fault, "@") // a disk step selects its node
	if _, role, ok := strings.Cut(head, ":"); ok && !selectsItself {
		name, _, _ := strings.Cut(s.Fault, "/")
		s.Fault = name + ":" + role + s.Fault[len(name):]
	}
}
