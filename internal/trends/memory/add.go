// Adds a night's observations to a history.

package memory

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"
)

// Add records a night, or more observations of a recorded night. It ignores those that the night
// already has, so a merge can be repeated. An observation replaces its unfinished version.
func (h *History) Add(night Night, observations ...Observation) {
	for _, o := range observations {
		h.removeUnfinished(night.StartTime, o.ID)
	}
	observations = h.addNight(night, observations)
	markOf := func(o *Observation) Mark { return Mark{night.StartTime, o.Build.revision()} }
	type markedSighting struct {
		*Sighting
		Mark
	}
	var sightings []markedSighting
	consequences := make(map[string]int) // by ID
	for _, o := range observations {
		for i, s := range o.Sightings {
			consequences[s.ID] = max(consequences[s.ID], len(s.Related))
			sightings = append(sightings, markedSighting{&o.Sightings[i], markOf(&o)})
		}
	}
	// A sighting can only join a problem that is there already, so the likely origins go first.
	slices.SortStableFunc(sightings, func(a, b markedSighting) int {
		return cmp.Or(trueFirst(h.sameAs(a.Sighting) != nil, h.sameAs(b.Sighting) != nil), consequences[b.ID]-consequences[a.ID])
	})
	plans := make(map[*Problem]*Plan)
	for _, s := range sightings {
		p := h.problemFor(s.Sighting, s.Mark)
		p.addSighting(s.Sighting, s.Mark, night.Dir)
		h.absorbUnidentified(p, s.Sighting)
		if h.sameAs(s.Sighting) == p { // the plan of a presumed consequence cannot show that p is fixed
			plans[p] = cheaperPlan(plans[p], s.Plan)
		}
	}
	for _, o := range observations {
		for i := range o.Reruns {
			if p := h.withID(o.Reruns[i].Problem); p != nil {
				p.addRerun(&o.Reruns[i], markOf(&o), night.Dir)
			}
		}
	}
	for p, plan := range plans {
		p.refreshPlan(plan, night.StartTime)
	}
	h.prune(night.StartTime)
}

// addNight stores a night, and returns the observations that are new to it, ordered by ID.
func (h *History) addNight(night Night, observations []Observation) (fresh []Observation) {
	old := h.nightAt(night.StartTime)
	night.Parts, night.Unfinished = slices.Clone(old.Parts), old.Unfinished
	night.Tested = maps.Collect(maps.All(old.Tested))
	night.Searches = maps.Clone(old.Searches)
	for _, o := range slices.SortedFunc(slices.Values(observations), func(a, b Observation) int { return cmp.Compare(a.ID, b.ID) }) {
		if slices.Contains(old.Parts, o.ID) {
			continue
		}
		fresh = append(fresh, o)
		night.Parts = append(night.Parts, o.ID)
		night.addSearch(o.Build.System, o.Search)
		h.addListProgress(o.Build.System, night.StartTime, o.List)
		if !o.Inconclusive {
			night.Tested[o.Build.System] = o.Build.revision()
		}
	}
	h.putNight(night)
	return fresh
}

// putNight stores a night, and replaces one with the same start.
func (h *History) putNight(night Night) {
	h.Nights = append(slices.DeleteFunc(h.Nights, func(n Night) bool { return n.StartTime.Equal(night.StartTime) }), night)
	slices.SortFunc(h.Nights, func(a, b Night) int { return a.StartTime.Compare(b.StartTime) })
}

// sameAs returns the problem that was seen with a sighting's symptom, or nil.
func (h *History) sameAs(s *Sighting) *Problem {
	return cmp.Or(h.withID(s.ID), h.find(func(p *Problem) bool {
		isRecurrence := p.ID == s.Of && p.isIdentified()
		// A consequence is no evidence of p by itself, because another bug can have the same one.
		isAlias := slices.Contains(p.Aliases, s.Symptom) && p.Symptom.ruleName() == s.Symptom.ruleName()
		return isRecurrence || isAlias || p.Symptom.matches(s.Symptom)
	}), h.find(func(p *Problem) bool {
		hasOtherFile := slices.ContainsFunc(p.Aliases, func(alias Symptom) bool { return alias.File != "" && s.Symptom.File != "" })
		return slices.Contains(s.OtherIDs, p.ID) && !hasOtherFile
	}))
}

func (p *Problem) isIdentified() bool { return p.Symptom.Class != classUnidentified }

// problemFor finds or creates the problem of a sighting. As in a hunt, a failure also joins one that
// was seen to lead to it, if that one occurred in the same night and is not accepted.
func (h *History) problemFor(s *Sighting, at Mark) *Problem {
	p := cmp.Or(h.sameAs(s), h.find(func(p *Problem) bool {
		tonight := p.seenOn(at.Night)
		return tonight != nil && !tonight.Accepted && slices.ContainsFunc(p.Related, s.Symptom.matches)
	}))
	if p == nil {
		p = &Problem{ID: s.ID, Title: s.Title, Symptom: s.Symptom, Related: s.Related, First: at}
		h.Problems = append(h.Problems, p)
	}
	return p
}

// absorbUnidentified removes the problems that had only a command and turn out to be p. p inherits
// their first night. Only a migrated problem can turn out to be a violation: any other had none, so a
// violation in its rerun is new.
func (h *History) absorbUnidentified(p *Problem, s *Sighting) {
	h.Problems = slices.DeleteFunc(h.Problems, func(old *Problem) bool {
		hasSameGroup := old.Symptom.Detail == cmp.Or(s.Group, s.ID)
		mayBecome := old != p && !old.isIdentified() && (old.Migrated || !p.isIdentified())
		isSame := mayBecome && (old.ID == s.Of || hasSameGroup)
		if isSame && old.First.Night.Before(p.First.Night) {
			p.First = old.First
		}
		return isSame
	})
}

func (p *Problem) addSighting(s *Sighting, at Mark, dir string) {
	if at.Night.Before(p.First.Night) {
		p.First = at
	}
	if s.Symptom == p.Symptom {
		p.Related = MergeRelated(p.Related, s.Related)
	} else {
		p.Aliases = union(p.Aliases, s.Symptom)
	}
	if p.seenOn(at.Night) == nil {
		p.Seen = append(p.Seen, Seen{Mark: at, Accepted: true})
		slices.SortFunc(p.Seen, func(a, b Seen) int { return a.Night.Compare(b.Night) })
	}
	p.seenOn(at.Night).add(s, dir)
	if isSafeCommand(s.Command) {
		p.Command = s.Command
	}
	if at.Night.Before(p.Last().Night) {
		return
	}
	if p.IsFixed() && p.Fixed.Night.Before(at.Night) {
		p.Returned = at.Night
	}
	p.Fixed, p.CleanReruns, p.Trial.Good = Mark{}, 0, ""
}

func (n *Seen) add(s *Sighting, dir string) {
	isFirstUnaccepted := n.Accepted && !s.Accepted
	if s.Report != "" && (n.Report == "" || isFirstUnaccepted) {
		n.Report, n.Dir = s.Report, dir
	}
	n.Count += max(s.Count, 1)
	n.Accepted = n.Accepted && s.Accepted
	if s.Group != "" {
		n.Groups = union(n.Groups, s.Group)
	}
}

// MergeRelated combines what followed a rule in two incidents. Another rule remains only if both
// violated it, because two bugs can meet in one incident.
func MergeRelated(a, b []Symptom) (merged []Symptom) {
	for _, s := range slices.Concat(a, b) {
		if s.Rule == "" || slices.Contains(a, s) && slices.Contains(b, s) {
			merged = union(merged, s)
		}
	}
	return merged
}

// union never modifies list, which clones share.
func union[T comparable](list []T, more ...T) []T {
	for _, item := range more {
		if len(list) < maxSymptoms && !slices.Contains(list, item) {
			list = append(slices.Clip(list), item)
		}
	}
	return list
}

func (p *Problem) addRerun(r *Rerun, at Mark, dir string) {
	if r.Failed > 0 && p.seenOn(at.Night) == nil { // it recurred as the consequence of another failure
		s := Sighting{Symptom: p.Symptom, Related: p.Related, Count: r.Failed, Accepted: p.Last().Accepted, Report: r.Report}
		p.addSighting(&s, at, dir)
	}
	hasRuns := r.Passed+r.Failed+r.Inconclusive > 0
	if !hasRuns && p.LastRerun.Before(at.Night) {
		p.Skipped = r.Skipped
	}
	if !hasRuns || at.Night.Before(p.LastRerun) {
		return
	}
	p.LastRerun, p.Skipped = at.Night, r.Skipped
	if r.Passed+r.Failed == 0 {
		p.Skipped = "its reruns were inconclusive, or had another failure"
	}
	isClean := r.Failed == 0 && r.Passed > 0 && p.Last().Night.Before(at.Night)
	if isClean {
		p.CleanReruns += r.Passed
		p.LastClean = at.Night
	}
	if r.Plan == nil {
		return
	}
	hasMeasuredPlan := p.PlanFailed.Equal(at.Night) && p.Trial.Needed > 0
	if r.Failed > 0 && !hasMeasuredPlan {
		p.Plan, p.PlanFailed, p.Trial = r.Plan, at.Night, Trial{}
	}
	if !reflect.DeepEqual(p.Plan, r.Plan) || len(r.Trial.Bad) < len(p.Trial.Bad) {
		return // another shard got further
	}
	p.Trial.Bad, p.Trial.Needed = r.Trial.Bad, r.Trial.Needed
	if isClean && !p.IsFixed() {
		p.Trial.Good = r.Trial.Good
		if r.Fixed {
			p.Fixed = at
		}
	}
}

// refreshPlan discards the evidence of a plan that did not fail on a night on which the problem was
// seen. That plan may no longer reach the bug, so its clean runs would not show a fix.
func (p *Problem) refreshPlan(fresh *Plan, night time.Time) {
	if !p.PlanFailed.Before(night) {
		return
	}
	p.Trial = Trial{}
	if fresh != nil {
		p.Plan, p.PlanFailed = fresh, night
	}
}

// cheaperPlan prefers a simulation. Either plan may be nil.
func cheaperPlan(old, other *Plan) *Plan {
	const simulation = "sim"
	switch {
	case other == nil || len(other.Faults) > maxPlanBytes:
		return old
	case old == nil:
		return other
	case other.Env == simulation && old.Env != simulation:
		return other
	}
	return old
}
