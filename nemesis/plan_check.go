package nemesis

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis/planfile"
)

// This file reads and validates plans. A plan schedules fault injections (harness.Strike) within
// the load: the phase of a run in which clients send requests.

// earliestStart returns the earliest start time of injection i, relative to the start of the load.
// It is negative if the chain of After references is broken or forms a cycle.
func earliestStart(all []harness.Strike, i int) time.Duration {
	at := all[i].At
	for range all {
		if all[i].After == 0 {
			return at
		}
		next := slices.IndexFunc(all, func(s harness.Strike) bool { return s.ID == all[i].After })
		if next < 0 {
			return -1
		}
		i = next
		at += all[i].At
	}
	return -1
}

// Connected returns the injections without those whose After field refers, directly or indirectly,
// to an injection that is not in the list.
func Connected(all []harness.Strike) []harness.Strike {
	for {
		n := len(all)
		all = slices.DeleteFunc(slices.Clone(all), func(s harness.Strike) bool {
			return s.After != 0 && !slices.ContainsFunc(all, func(o harness.Strike) bool { return o.ID == s.After })
		})
		if len(all) == n {
			return all
		}
	}
}

// referencedNodes returns the nodes that an injection names explicitly, except in To.
func referencedNodes(planned *harness.Strike) []harness.NodeID {
	all := slices.Clone(planned.Nodes)
	for _, w := range conditions(planned) {
		if w.Node != "" {
			all = append(all, w.Node)
		}
	}
	return all
}

// Check returns an error if the plan cannot be run within a load of this duration. Unlike MakePlan,
// it allows sustained faults to overlap.
func (s *Set) Check(p harness.Plan, load time.Duration) error {
	return s.checkPlan(p, load, new(planfile.File))
}

// checkPlan is like Check, but adds the file's line numbers to errors.
func (s *Set) checkPlan(p harness.Plan, load time.Duration, file *planfile.File) error {
	ids := make(map[int]bool)
	end, last := time.Duration(0), harness.Strike{} // the injection that is healed last
	for i, planned := range p.Strikes {
		err := s.checkInjection(p.Strikes, i)
		switch {
		case planned.At < 0 || planned.For <= 0 || planned.At > math.MaxInt64-planned.For:
			err = fmt.Errorf("strike %d (%s) has at %v and for %v (want at >= 0 and for > 0)",
				planned.ID, planned.Fault, planned.At, planned.For)
		case err != nil:
			err = fmt.Errorf("strike %d: %w", planned.ID, err)
		case ids[planned.ID]:
			err = fmt.Errorf("duplicate strike id %d", planned.ID)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrPlan, file.AtStrike(i, err))
		}
		ids[planned.ID] = true
		if healAt := earliestStart(p.Strikes, i) + planned.For; healAt > end {
			end, last = healAt, planned
		}
	}
	if p.Episodic() && len(p.Load) > 0 {
		return fmt.Errorf("%w: episodes have no fixed times, so remove the load windows", ErrPlan)
	}
	for _, w := range p.Load {
		if w.At < 0 || w.For <= 0 {
			return fmt.Errorf("%w: a load window has at %v and for %v (want at >= 0 and for > 0)", ErrPlan, w.At, w.For)
		}
	}
	if end > load && !p.Episodic() {
		return fmt.Errorf("%w in %v: its last fault (%s at %v) is healed at %v (want at least --time %v)",
			ErrPlan, load, last.Fault, end-last.For, end, (end + time.Second - 1).Truncate(time.Second))
	}
	return nil
}

// checkInjection validates injection i, except for its start time and duration.
func (s *Set) checkInjection(all []harness.Strike, i int) error {
	planned := &all[i]
	spec, k, err := s.parse(planned.Fault)
	switch {
	case err != nil:
		return err
	case earliestStart(all, i) < 0:
		return fmt.Errorf("after refers to strike %d, which is missing or forms a cycle", planned.After)
	case len(planned.Nodes) > 0 && k.Traits.Has(histories.Promotes) && spec.Role == RoleFollower && len(planned.To) == 0:
		// Both a role and nodes are allowed here, because the role only marks the promotion as
		// forced.
	case len(planned.Nodes) > 0 && (spec.Moment != "" || strings.Contains(planned.Fault, ":")):
		return fmt.Errorf("both the fault %s and the nodes key select nodes (want only one)", planned.Fault)
	case planned.Burst < 0 || planned.Burst > time.Second: // the request burst delays the injection, which the load's duration ignores
		return fmt.Errorf("rush is %v (want 0 to 1s)", planned.Burst)
	}
	if err := cmp.Or(checkTo(k, spec, planned), s.checkStep(all, i)); err != nil || planned.Episode != 0 {
		return err
	}
	for _, w := range []*harness.When{planned.When, planned.Until} {
		if w != nil && (!slices.Contains(harness.PlanMoments(), w.Moment) || w.Node == "" || w.Behind < 0 || w.Later < 0) {
			return fmt.Errorf("unknown trigger %q (want a trigger and a node, as in \"led n1\"); "+
				"valid triggers: %s", w.Moment, harness.OneOf(toStrings(harness.PlanMoments())))
		}
	}
	return nil
}

// checkTo returns an error if a fault cannot be limited to the links that an injection names.
func checkTo(k *Kind, spec Spec, planned *harness.Strike) error {
	to := joinNodes(planned.To)
	switch {
	case len(planned.To) == 0:
	case k.cutsLinks && spec.Shape != variantHalves && spec.Shape != variantOneWay:
		return fmt.Errorf("%s chooses its own links, so remove the variant or \"to: %s\"", planned.Fault, to)
	case k.cutsLinks:
		if i := slices.IndexFunc(planned.To, func(n harness.NodeID) bool { return slices.Contains(planned.Nodes, n) }); i >= 0 {
			return fmt.Errorf("%s is in both nodes and to, but a node has no link to itself", planned.To[i])
		}
	case k.selectsRequests(spec.Shape):
		return fmt.Errorf("%s affects clients, so select its brokers with nodes instead of \"to: %s\"", planned.Fault, to)
	case !k.ByName || k.Traits.Has(histories.ShiftsClock):
		return fmt.Errorf("%s does not intercept messages, so remove \"to: %s\"", planned.Fault, to)
	}
	return nil
}

// isRole reports whether an element of Strike.To is a role instead of a node.
func isRole(c harness.Cluster, end harness.NodeID) bool {
	return slices.Contains(Roles(), string(end)) && !slices.Contains(c.Nodes(), end)
}

// checkOtherEnds returns an error if the cluster lacks a node or role of Strike.To.
func checkOtherEnds(c harness.Cluster, to []harness.NodeID) error {
	for _, end := range to {
		if isRole(c, end) {
			if err := checkRoleSupported(c, Spec{Role: string(end), Text: fmt.Sprintf("with \"to: %s\"", end)}); err != nil {
				return err
			}
		} else if !slices.Contains(c.Nodes(), end) {
			return fmt.Errorf("unknown node %q (want %s, or a role such as %s)", end, joinNodes(c.Nodes()), RoleLeader)
		}
	}
	return nil
}

// ReadPlan reads and checks a plan. It is JSON as in a manifest ("plan"), or JSON or YAML with the
// keys of docs/plans.md. Relative times are resolved with the plan's default timeouts; use
// experiment.Catalog.ReadPlan to have them follow the target of a run.
func (s *Set) ReadPlan(r io.Reader, load time.Duration) (harness.Plan, error) {
	b, err := io.ReadAll(r)
	if err != nil {
		return harness.Plan{}, fmt.Errorf("%w: %w", ErrPlan, err)
	}
	file, err := planfile.Parse(b)
	if err != nil {
		return harness.Plan{}, fmt.Errorf("%w: %w", ErrPlan, err)
	}
	p := file.Plan(harness.Timeouts{})
	if err := s.checkPlan(p, load, file); err != nil {
		return harness.Plan{}, err
	}
	p.Sort()
	return p, nil
}
