// Records the failures of a search run, a rerun or a shrink attempt in their groups.

package hunt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/internal/output/text"
)

// Values of Occurrence.Kind.
const (
	kindSearch = "search run"
	kindRerun  = "rerun"
	kindShrink = "shrink attempt"
)

// Occurrence is a run with a group's failure.
type Occurrence struct {
	Kind    string        `json:"kind"` // search run, rerun or shrink attempt
	Seed    uint64        `json:"seed"`
	Class   checker.Class `json:"class"`
	Size    int64         `json:"size"`    // the number of violations of Class, such as lost messages
	Summary string        `json:"summary"` // of the largest incident
	// FarLarger means that it is so much larger than the group's first failure that it may be another bug.
	FarLarger bool   `json:"far_larger,omitempty"`
	Stopped   bool   `json:"stopped,omitempty"` // the run ended early, so Size is a lower bound
	Run       string `json:"run,omitempty"`     // empty if the run was not kept
}

func (o Occurrence) describeSize() string {
	size := text.Thousands(o.Size) + " " + string(o.Class)
	if o.Stopped {
		return "at least " + size
	}
	return size
}

// addFailures reports the anomalies of a run, and sets its assignments. It starts to investigate new
// violations, so ctx must be the hunt's.
func (h *hunter) addFailures(ctx context.Context, run *completedRun) error {
	return errors.Join(h.addViolations(ctx, run), h.addGateFailures(run), h.addInconclusive(ctx, run))
}

// groupIDs returns the groups that make a run invalid.
func (r *completedRun) groupIDs() (ids []string) {
	for _, a := range r.assignments {
		ids = append(ids, a.group.ID)
	}
	return ids
}

// addViolations adds each forbidden incident of a run to a group.
func (h *hunter) addViolations(ctx context.Context, run *completedRun) error {
	group := h.known.groupRun
	if run.isControl() {
		group = h.known.groupControl
	}
	gr := group(run.Result, independentFailures(run.Result), h.result.violationGroups(), run.kind)
	run.assignments, run.openFailures = gr.assignments, len(gr.open)
	h.result.openFailures += len(gr.open)
	if err := h.addToGroups(run, gr.bySymptom, gr.assignments...); err != nil {
		return err
	}
	var opened []*Group
	for _, a := range gr.assignments {
		if a.opens && !a.group.Accepted {
			opened = append(opened, a.group)
		}
	}
	if len(opened) > 0 && !h.Past.RerunsOnly && h.result.countNewGroups() <= maxGroups {
		h.startInvestigations(ctx, run, opened)
	}
	return nil
}

// addToGroups counts a run in some groups, and writes their reports. symptoms has those to list as
// Group.Also. A failure is listed and remembered even if its files cannot be written.
func (h *hunter) addToGroups(run *completedRun, symptoms map[Symptom]*Group, all ...*assignment) (err error) {
	for _, a := range all { // a report links to the other groups of its run, so they must exist
		if !a.opens {
			continue
		}
		err = errors.Join(err, h.openGroup(a.group, run, a.failures[0]))
		if a.group.Reproducer == nil { // the run cannot be read
			h.uncopied = append(h.uncopied, run.Summary.Run)
			return err
		}
	}
	for _, g := range symptoms {
		h.result.markMatched(g)
	}
	for _, a := range all {
		g := a.group
		h.result.markMatched(g)
		err = cmp.Or(err, h.result.addSighting(a, run), h.addOccurrence(a, run, g.addOtherSymptoms(symptoms)), h.writeReport(g))
		if a.opens {
			err = cmp.Or(err, h.save())
			h.logf("%s: %s failure %s: %s", run.name(), h.result.status(g), g.ID, g.Title)
		}
	}
	return err
}

// markMatched removes a group's ID from r.UnmatchedIDs.
func (r *Result) markMatched(g *Group) {
	r.UnmatchedIDs = slices.DeleteFunc(r.UnmatchedIDs, func(id string) bool { return id == g.ID })
}

// openGroup saves the first run of a group.
func (h *hunter) openGroup(g *Group, run *completedRun, f *failure) (err error) {
	g.Report, g.Overloaded = path.Join(g.ID, reportFile), run.overloaded
	if h.virtual && run.kind == kindSearch {
		g.Search = h.catalog.Command(run.spec.Spec)
	}
	if g.Reproducer, err = h.saveReproducer(g, run.Result, f, "run"); g.Reproducer == nil {
		return err
	}
	run.keptAs = g.Reproducer.Run
	if g.NoVerdict == "" {
		h.result.Groups = append(h.result.Groups, g)
	} else {
		h.result.Inconclusive = append(h.result.Inconclusive, g)
	}
	g.Title = f.provenTitle(run.Result)
	if g.WithoutFaults = run.isControl(); g.WithoutFaults {
		s := g.Symptom
		if _, shown := f.asReported(run.Result); shown.cause != nil && shown.cause.Name != s.Cause { // as in provenTitle
			s.Cause = ""
		}
		g.Title = s.titleWithoutFaults()
	}
	switch {
	case !g.isViolation():
		g.NotShrunk = "a hunt shrinks only violations of the guarantee"
	case g.Accepted:
		g.NotShrunk = "the failure is accepted"
	case g.WithoutFaults:
		g.NotShrunk = "the plan has no fault"
	default:
		g.NotShrunk = "the hunt did not get to it"
	}
	return err
}

// addOtherSymptoms lists a run's symptoms in g.Also, and reports whether an unaccepted one was missing.
func (g *Group) addOtherSymptoms(bySymptom map[Symptom]*Group) (added bool) {
	for s, other := range bySymptom {
		if s == g.Symptom {
			continue
		}
		id := s.id()
		added = added || g.Also[id] == "" && !other.Accepted
		g.Also[id] = other.titleOf(s)
		for _, known := range other.Resembles {
			if !slices.Contains(g.AlsoResembles[id], known) {
				g.AlsoResembles[id] = append(g.AlsoResembles[id], known)
			}
		}
	}
	return added
}

// addOccurrence counts a run in a group. It keeps a rerun, and any run that shows something new.
func (h *hunter) addOccurrence(a *assignment, run *completedRun, hasNewSymptom bool) (err error) {
	g, f := a.group, a.largest()
	o := Occurrence{
		Kind: run.kind, Seed: run.Summary.Seed, Class: f.Class, Size: f.size, Summary: f.incident.Cause.Text,
		FarLarger: g.isFarLarger(f), Stopped: run.Summary.Interrupted,
	}
	g.count(&o)
	isLargest := o.FarLarger && !slices.ContainsFunc(g.Occurrences, func(old Occurrence) bool {
		return old.Class == o.Class && old.Size >= o.Size
	})
	if isLargest {
		h.logf("%s: %s is far larger than at first: %s", run.name(), g.ID, o.describeSize())
	}
	isReplay := h.virtual && slices.ContainsFunc(g.Occurrences, func(old Occurrence) bool {
		return old.Kind == kindRerun && old.Summary == o.Summary
	})
	name := path.Join(g.ID, fmt.Sprint("rerun-", g.OtherRuns))
	if run.kind == kindSearch {
		name = path.Join(g.ID, fmt.Sprint("seed-", o.Seed))
	}
	switch {
	case a.opens:
		o.Run = g.Reproducer.Run
	case isLargest, hasNewSymptom && !g.Accepted:
		o.Run, err = h.keepWithin(maxKeptBytes, run, name)
	case run.kind == kindRerun && !isReplay:
		o.Run, err = h.keepWithin(maxRerunBytes, run, name)
	case run.kind != kindSearch, g.Count > maxListedSeeds:
		return nil
	}
	g.Occurrences = append(g.Occurrences, o)
	return err
}

func (g *Group) count(o *Occurrence) {
	if o.Kind != kindSearch {
		g.OtherRuns++
		return
	}
	g.Count++
	if len(g.Seeds) < maxListedSeeds {
		g.Seeds = append(g.Seeds, o.Seed)
	}
}
