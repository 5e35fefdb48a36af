// Records the failures of a command that is still running, so that they survive if it is killed.

package memory

import (
	"maps"
	"slices"
	"time"
)

// AddUnfinished records the failures that an observation has so far. The next call of it or of Add
// for that observation replaces them. It ignores the reruns, and so shows no fix.
func (h *History) AddUnfinished(night Night, o Observation) {
	h.removeUnfinished(night.StartTime, o.ID)
	old := h.nightAt(night.StartTime)
	night.Parts, night.Searches, night.Minutes = old.Parts, old.Searches, old.Minutes
	night.Unfinished = append(slices.Clip(old.Unfinished), o.ID)
	night.Tested = maps.Collect(maps.All(old.Tested))
	night.Tested[o.Build.System] = o.Build.revision()
	h.putNight(night)

	at := Mark{night.StartTime, o.Build.revision()}
	for _, s := range o.Sightings {
		p := h.problemFor(&s, at)
		p.addSighting(&s, at, night.Dir)
		if p.Plan == nil && h.sameAs(&s) == p { // PlanFailed stays unset, so that Add may choose another
			p.Plan = cheaperPlan(nil, s.Plan)
		}
		seen := p.seenOn(at.Night)
		seen.Unfinished = maps.Collect(maps.All(seen.Unfinished))
		seen.Unfinished[o.ID] += max(s.Count, 1)
	}
}

// removeUnfinished takes back the sightings that AddUnfinished has counted for an observation.
func (h *History) removeUnfinished(start time.Time, id string) {
	night := h.nightAt(start)
	if !slices.Contains(night.Unfinished, id) {
		return
	}
	night.Unfinished = slices.DeleteFunc(slices.Clone(night.Unfinished), func(other string) bool { return other == id })
	h.putNight(night)
	for _, p := range h.Problems {
		if seen := p.seenOn(start); seen != nil {
			seen.Count -= seen.Unfinished[id]
			seen.Unfinished = maps.Clone(seen.Unfinished)
			delete(seen.Unfinished, id)
		}
		p.Seen = slices.DeleteFunc(p.Seen, func(s Seen) bool { return s.Night.Equal(start) && s.Count <= 0 })
	}
	h.Problems = slices.DeleteFunc(h.Problems, func(p *Problem) bool { return len(p.Seen) == 0 })
}
