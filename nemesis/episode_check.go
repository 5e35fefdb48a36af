package nemesis

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
)

// This file validates the steps of episodes. An episode is an ordered group of fault injections in
// a plan, and each injection (a harness.Strike) is one step. A step can refer to earlier ones, to
// reuse or avoid their nodes or to wait for their effects.

// conditions returns the node events (triggers) and cluster states that an injection waits for.
func conditions(planned *harness.Strike) []*harness.When {
	return without([]*harness.When{planned.When, planned.Until, planned.SwapWhen, planned.HealWhen}, nil)
}

func isClusterState(w *harness.When) bool { return slices.Contains(harness.ObservedStates(), w.Moment) }

// checkStep validates the plan keys of steps[i] that concern episodes.
func (s *Set) checkStep(steps []harness.Strike, i int) error {
	planned := &steps[i]
	spec, k, err := s.parse(planned.Fault)
	switch {
	case err != nil:
		return err
	case planned.Episode < 0 || (planned.Episode == 0) != (steps[0].Episode == 0):
		return errors.New("either every strike has an episode, from 1, or none has")
	case planned.ReadsFirst < 0, planned.ReadsFirst > maxReadsFirst:
		return fmt.Errorf("reads_first is %v (want at most %v)", planned.ReadsFirst, maxReadsFirst)
	case planned.Episode == 0 && planned.ReadsFirst > 0:
		return errors.New("reads_first needs an episode (add \"episode: 1\" to every strike)")
	case planned.Episode == 0 && planned.Offline:
		return errors.New("offline needs an episode (add \"episode: 1\" to every strike)")
	case planned.Episode == 0:
		if planned.NodesOf != 0 || len(planned.Except) > 0 || planned.HealWhen != nil || planned.SwapWhen != nil ||
			slices.ContainsFunc(conditions(planned), isClusterState) {
			return errors.New("nodes_of, except and observed states need an episode (add \"episode: 1\" to every strike)")
		}
		return nil
	case planned.Until != nil || spec.Moment != "":
		return errors.New("an episode cannot use until or @ (want when or heal_when with an observed state)")
	case spec.diskStep != "" && (planned.When != nil || len(planned.Except) > 0):
		return errors.New("the disk step selects the time and the node, so remove when and except")
	case planned.NodesOf != 0 && (len(planned.Nodes)+len(planned.Except) > 0 || strings.Contains(planned.Fault, ":")):
		return errors.New("nodes_of selects the nodes, so remove the role, nodes and except")
	case len(planned.Nodes) > 0 && len(planned.Except) > 0:
		return errors.New("nodes selects the nodes, so remove except")
	case planned.SwapWhen != nil && (!k.reassigns() || spec.Shape != variantSwap):
		return errors.New("swap_when needs reassign/swap")
	case k.reassigns() && len(planned.Nodes) > 2:
		return errors.New("in an episode, a reassignment has at most two nodes")
	}
	start := earliestStart(steps, i)
	for _, id := range append(without([]int{planned.After, planned.NodesOf}, 0), planned.Except...) {
		if _, err := earlierStep(steps, id, planned.Episode, start, i); err != nil {
			return err
		}
	}
	return errors.Join(s.checkReusedNodes(steps, i, k), checkRecoveryWait(steps, i),
		s.checkAwaitedState(steps, planned.When, planned.Episode, start, i),
		s.checkAwaitedState(steps, planned.SwapWhen, planned.Episode, start+planned.For/2, len(steps)),
		s.checkAwaitedState(steps, planned.HealWhen, planned.Episode, start+planned.For, 0))
}

// checkRecoveryWait rejects a wait for the state "recovered" while a fault is active.
func checkRecoveryWait(steps []harness.Strike, i int) error {
	planned := &steps[i]
	switch w := planned.When; {
	case awaitsRecovery(planned.HealWhen), awaitsRecovery(planned.SwapWhen):
		return errors.New("the state recovered needs all faults healed, so only when can wait for it")
	case !awaitsRecovery(w):
		return nil
	case w.Of != 0 || w.Node != "" || w.Within != 0 || w.Optional:
		return errors.New("the state recovered concerns the whole cluster and has its own timeout, so it takes only a delay")
	}
	at := earliestStart(steps, i)
	for j, other := range steps {
		start := earliestStart(steps, j)
		earlier := start < at || start == at && j < i
		if other.Episode == planned.Episode && earlier && start+other.For > at {
			return fmt.Errorf("the state recovered needs all faults healed, but strike %d is still active", other.ID)
		}
	}
	return nil
}

// earlierStep returns the index of the step with the given ID, or an error unless that step starts
// before the given time in the same episode. A step at exactly that time counts as earlier if its
// index is below tieIndex.
func earlierStep(steps []harness.Strike, id, episode int, at time.Duration, tieIndex int) (int, error) {
	j := slices.IndexFunc(steps, func(s harness.Strike) bool { return s.ID == id })
	if id == 0 || j < 0 || steps[j].Episode != episode || earliestStart(steps, j) > at ||
		earliestStart(steps, j) == at && j >= tieIndex {
		return 0, fmt.Errorf("it refers to strike %d, which is not an earlier step of episode %d", id, episode)
	}
	return j, nil
}

// checkReusedNodes validates the plan key nodes_of, with which steps[i] reuses the nodes of an
// earlier step. If that step selects its nodes by role, as in "kill:leader", the fault kind k must
// support that role too.
func (s *Set) checkReusedNodes(steps []harness.Strike, i int, k *Kind) (err error) {
	for steps[i].NodesOf != 0 {
		if i, err = earlierStep(steps, steps[i].NodesOf, steps[i].Episode, earliestStart(steps, i), i); err != nil {
			return err
		}
		spec, err := s.Parse(steps[i].Fault)
		if err == nil && strings.Contains(spec.Text, ":") && !slices.Contains(k.Roles, spec.Role) {
			return fmt.Errorf("nodes_of refers to the role %s, which %s does not support", spec.Role, k.Name)
		}
	}
	return nil
}

// checkAwaitedState validates a wait for a cluster state, such as "new-leader of 1". w may be nil.
// The step that causes the state must come earlier, as defined by earlierStep.
func (s *Set) checkAwaitedState(steps []harness.Strike, w *harness.When, episode int, at time.Duration, tieIndex int) error {
	switch {
	case w == nil:
		return nil
	case !isClusterState(w):
		return fmt.Errorf("unknown state %q (want %s)", w.Moment, harness.OneOf(toStrings(harness.ObservedStates())))
	case w.Later < 0 || w.Within < 0 || w.Of != 0 && w.Node != "":
		return fmt.Errorf("bad state %s (want times of at least 0, and a step or a node but not both)", w.Moment)
	}
	reassigns := false
	if w.Of != 0 {
		j, err := earlierStep(steps, w.Of, episode, at, tieIndex)
		if err != nil {
			return err
		}
		_, k, err := s.parse(steps[j].Fault)
		reassigns = err == nil && k.reassigns()
	}
	if !reassigns && (w.Moment == harness.StateReassigning || w.Moment == harness.StateReassigned) {
		return fmt.Errorf("the state %s needs the id of a reassign step, as in \"%[1]s of 1\"", w.Moment)
	}
	return nil
}
