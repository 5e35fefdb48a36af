// Carries the progress of the list from night to night (--past). The history only orders the entries
// and adds crash steps to them. An entry passes only if it has run tonight.

package hunt

import (
	"github.com/assay-project/assay/internal/records/crashsteps"
	"github.com/assay-project/assay/internal/trends/memory"
)

func (h *hunter) keyOf(e *ListEntry) memory.ListKey {
	return memory.ListKey{Env: h.result.Env, Mode: e.Mode, Workload: e.Workload, Nodes: e.Nodes, Disk: e.Disk, Episode: e.Episode}
}

// pastList returns the list of the earlier nights. A simulation finishes its list, so it needs none.
func (h *hunter) pastList() []memory.ListItem {
	if h.past == nil || h.virtual {
		return nil
	}
	return h.past.Lists[h.result.Observation.Build.System]
}

// addPastCrashes adds the crash steps that earlier nights have learned for the cluster of a survey. Only the run of
// one step shows the steps of its recovery, and that run may not be due tonight.
func (h *hunter) addPastCrashes(survey *listTask, crash crashTask) {
	var names []string
	for _, item := range h.pastList() {
		own := h.keyOf(survey.entries[0])
		own.Episode = item.Episode
		episode, err := crashsteps.Parse(item.Episode)
		isStep := err == nil && len(episode.Steps) > 0
		if item.ListKey == own && isStep && h.result.List.entryOf(survey.config, episode.Name()) == nil {
			names = append(names, episode.Name())
		}
	}
	known := len(h.result.List.Entries)
	h.addCrashes(survey.config, survey.nodes, crash, names)
	for _, e := range h.result.List.Entries[known:] {
		e.isOnlyRemembered = true
	}
}

// describeListProgress returns what the next night needs to know.
func (h *hunter) describeListProgress() (p memory.ListProgress) {
	if h.virtual {
		return p
	}
	for _, e := range h.result.List.Entries {
		switch key := h.keyOf(e); {
		case e.isOnlyRemembered && (e.missedState || e.Status == statusNotApplicable):
			p.Obsolete = append(p.Obsolete, key)
		case e.Status == statusNotApplicable:
		case e.attempts == 0 && (e.Status == statusNotRun || !e.isDone):
			p.Pending = append(p.Pending, key)
		default:
			p.Tried = append(p.Tried, key)
		}
	}
	return p
}
