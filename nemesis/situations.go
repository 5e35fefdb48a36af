package nemesis

import (
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file names the combinations of state and fault, such as "kill during a catch-up".

// situation is the cluster state in which a fault is injected.
type situation string

const (
	afterTopicCreation  situation = "right after topic creation"
	whenHealthy         situation = "in a healthy cluster"
	duringFault         situation = "during another fault"
	afterFault          situation = "right after another fault"
	onMajority          situation = "on a majority"
	onAll               situation = "on all nodes"
	afterFailover       situation = "after a leader change"
	withoutLeader       situation = "without a leader"
	afterQuorumRecovery situation = "after a majority has returned"
	withShrunkISR       situation = "with a shrunken ISR"
	onLastReplica       situation = "on the last in-sync replica"
	duringCatchUp       situation = "during a catch-up"
	afterCatchUp        situation = "after a catch-up"
	duringReassignment  situation = "during a reassignment"
	afterReassignment   situation = "after a reassignment"
	afterRareLogLine    situation = "after a rare log line"
)

// newTopicWindow is how long after the start of the load a topic counts as just created.
const newTopicWindow = 500 * time.Millisecond

func situations() []situation {
	return []situation{
		afterTopicCreation, whenHealthy, duringFault, afterFault, onMajority, onAll, afterFailover, withoutLeader,
		afterQuorumRecovery, withShrunkISR, duringCatchUp, afterCatchUp, duringReassignment, afterReassignment, afterRareLogLine,
		onLastReplica,
	}
}

// state returns the observed state that proves a situation, or "" if it follows from the faults.
func (s situation) state() harness.Moment {
	return map[situation]harness.Moment{
		afterFailover: harness.StateNewLeader, withoutLeader: harness.StateNoLeader, afterQuorumRecovery: harness.StateLeader,
		withShrunkISR: harness.StateShrunkISR, duringCatchUp: harness.StateCatchingUp, afterCatchUp: harness.StateCaughtUp,
		duringReassignment: harness.StateReassigning, onLastReplica: harness.StateSoleISR,
		afterReassignment: harness.StateReassigned, afterRareLogLine: harness.StateRareLog,
	}[s]
}

func (s situation) label(fault string) string { return fault + " " + string(s) }

// Reached returns the sorted combinations of state and fault that took place in a run. A fault
// counts only if it had an effect and belongs to an episode: an ordered group of injections that
// can wait for cluster states.
func Reached(plan harness.Plan, events *histories.Events) (all []string) {
	completed := make(map[int]bool)
	for i := range events.Notes {
		if n := &events.Notes[i]; n.Note == histories.NoteEpisode {
			completed[n.Episode] = n.Err == ""
		}
	}
	for i := range events.Strikes {
		s := &events.Strikes[i]
		// Felt reports whether the injection had an effect.
		if s.Episode == 0 || s.Number < 1 || s.Number > len(plan.Strikes) || !s.Felt() {
			continue
		}
		all = append(all, situationOf(&plan.Strikes[s.Number-1], s, events.Strikes[:i], completed[s.Episode]).label(s.Name))
		if s.Harm == histories.HarmMembers { // it affects its nodes one at a time
			continue
		}
		for _, members := range events.Groups() {
			switch unaffected := len(without(members, s.Nodes...)); {
			case unaffected == 0:
				all = append(all, onAll.label(s.Name))
			case unaffected <= minority(len(members)):
				all = append(all, onMajority.label(s.Name))
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// situationOf returns the situation in which the injection s took place. completed means that its
// episode ran as planned.
func situationOf(planned *harness.Strike, s *histories.Strike, earlier []histories.Strike, completed bool) situation {
	for _, candidate := range situations() {
		mayBeLate := !completed && (candidate == duringCatchUp || candidate == duringReassignment)
		if planned.When != nil && planned.When.Moment == candidate.state() && !mayBeLate {
			return candidate
		}
	}
	switch {
	case len(earlier) == 0 && planned.At < newTopicWindow:
		return afterTopicCreation
	case slices.ContainsFunc(earlier, func(o histories.Strike) bool { return !o.Missed && o.Heal > s.Inject }):
		return duringFault
	case slices.ContainsFunc(earlier, func(o histories.Strike) bool { return o.Episode == s.Episode }):
		return afterFault
	}
	return whenHealthy
}
