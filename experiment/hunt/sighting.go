// Describes the failures of a run for the failure history.

package hunt

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/trends/memory"
	"github.com/assay-project/assay/nemesis/planfile"
)

// Sightings checks a stored run again, and identifies its failures as a hunt would. Their reports are
// relative to the run's directory.
func Sightings(ctx context.Context, catalog experiment.Catalog, run string) (all []memory.Sighting, err error) {
	res, err := catalog.Judge(ctx, run, experiment.JudgeOptions{})
	if err != nil {
		return nil, err
	}
	spec, err := experiment.RerunSpec(run)
	if err != nil {
		return nil, err
	}
	for _, a := range new(knownFailures).groupRun(res, independentFailures(res), nil, kindSearch).assignments {
		origin, related := a.origin(res)
		a.group.Title = a.failures[0].provenTitle(res)
		s := a.newSighting(origin)
		s.Count, s.Related, s.Report, s.Plan = 1, related, "report.html", savedPlan(&spec, origin)
		all = append(all, s)
	}
	return all, nil
}

// origin returns the symptom that identifies an assignment across nights, and those that followed it.
// That is the first violated invariant, if an event log proves it to be the first.
func (a *assignment) origin(res *experiment.Result) (_ Symptom, related []memory.Symptom) {
	lead, first := a.failures[0], a.members.head()
	if !first.isViolation() || res.Recorded().NodeLog() == nil {
		return lead.Symptom, nil
	}
	for _, f := range a.members {
		isListed := f.Symptom == first.Symptom || slices.Contains(related, f.stored())
		if !isListed && (f.isViolation() || f == lead) {
			related = append(related, f.stored())
		}
	}
	return first.Symptom, related
}

func (s Symptom) stored() memory.Symptom {
	out := memory.Symptom{
		Target: s.Target, Mode: s.Mode, Workload: s.Workload, Class: string(s.Class), Cause: s.Cause, After: s.After, File: s.File,
	}
	if s.Class == checker.Invariant {
		out.Rule = s.Detail
	} else {
		out.Detail = s.Detail
	}
	return out
}

// newSighting takes the symptom of one of the assignment's failures.
func (a *assignment) newSighting(s Symptom) memory.Sighting {
	g := a.group
	out := memory.Sighting{ID: s.id(), Title: g.titleOf(s), Symptom: s.stored(), Group: g.ID, Accepted: g.Accepted, Report: g.Report}
	if f := find(a.members, func(f *failure) bool { return f.Symptom == s }); f != nil {
		for _, alias := range f.aliases {
			out.OtherIDs = append(out.OtherIDs, alias.id())
		}
	}
	return out
}

// savedPlan takes a spec from experiment.RerunSpec. The plan is for any version of the target.
func savedPlan(spec *experiment.Spec, s Symptom) *memory.Plan {
	p := &memory.Plan{
		Symptom: s.id(), Env: spec.Env, Mode: s.Mode, Workload: spec.Workload, Options: maps.Clone(spec.Options),
		Nodes: spec.Nodes, Time: spec.Time, Rate: spec.Rate, Clients: spec.Clients, Seed: spec.Seed,
		Faults: string(planfile.Marshal(*spec.Plan.Plan)),
	}
	delete(p.Options, target.OptVersion)
	if len(p.Options) == 0 {
		p.Options = nil // as after decoding, because plans are compared
	}
	return p
}

// addSighting counts a search run or a rerun of a saved plan. Other runs only repeat those, so they
// count only if they open a group.
func (r *Result) addSighting(a *assignment, run *completedRun) error {
	if !a.group.isViolation() || !a.opens && run.repeatsAGroup() {
		return nil
	}
	o := &r.Observation
	origin, related := a.origin(run.Result)
	s := a.newSighting(origin)
	if run.problem != nil && a.repeats(origin, run.problem.Plan.Symptom) {
		s.Of = run.problem.ID
	}
	i := indexOfSighting(o.Sightings, &s, run.kind)
	if i < 0 {
		s.Related = related
		i = len(o.Sightings)
		o.Sightings = append(o.Sightings, s)
	}
	counted := &o.Sightings[i]
	counted.Count++
	counted.Of = cmp.Or(counted.Of, s.Of)
	if counted.ID == s.ID {
		counted.Related = memory.MergeRelated(counted.Related, related)
	}
	// A shrunk plan is the last resort: without the bug, its load is often too small for a verdict.
	isFirstSearchRun := run.kind == kindSearch && a.group.Count == 0
	if counted.Plan != nil && !isFirstSearchRun {
		return nil
	}
	spec, err := experiment.RerunSpec(run.Summary.Run)
	if err == nil {
		counted.Plan = savedPlan(&spec, origin)
	}
	return err
}

// repeats reports whether an assignment with an origin has the symptom of a saved plan. A plan may have
// been saved for a loss whose early acknowledgement was not proven then.
func (a *assignment) repeats(origin Symptom, id string) bool {
	isSavedLoss := func(f *failure) bool { return f.followsEarlyAck() && f.isRecurrenceOf(id) }
	isOrigin := func(f *failure) bool { return f.Symptom == origin && f.isRecurrenceOf(id) }
	return slices.ContainsFunc(a.members, isOrigin) || origin.Class == checker.EarlyAck && slices.ContainsFunc(a.members, isSavedLoss)
}

// indexOfSighting returns the sighting for which s counts, or -1. In a rerun, other damage in the same
// group is a form of the same problem. Another rule is not, because two bugs can cause the same loss.
func indexOfSighting(all []memory.Sighting, s *memory.Sighting, runKind string) int {
	exact := slices.IndexFunc(all, func(old memory.Sighting) bool { return old.Group == s.Group && old.ID == s.ID })
	isDamage := s.Symptom.Rule == "" || inSet(incompleteReplicas, s.Symptom.Rule)
	mayBeOtherForm := runKind != kindSearch && s.Of == "" && isDamage
	if exact >= 0 || !mayBeOtherForm {
		return exact
	}
	return slices.IndexFunc(all, func(old memory.Sighting) bool { return old.Group == s.Group })
}
