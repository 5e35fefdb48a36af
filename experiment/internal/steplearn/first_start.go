package steplearn

// This file learns the steps of a node's first start.

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/crashsteps"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// firstStartsIn returns an episode for each kind of step of a first start, the torn writes first.
//
// A node with peers starts differently after a wipe, and may need to be replaced. Its steps therefore come
// from a survey, in which it must have recovered. A run that is no such survey only suggests it.
func firstStartsIn(run *recorded.Run) (all []crashsteps.Episode) {
	disks, faults := disktrace.Of(run).Disks, run.Events.Struck()
	survey := crashsteps.Episode{Situation: crashsteps.FirstStart}
	isSurvey := len(faults) > 0 && faults[0].Scenario == survey.Name()
	isOfFirstStart := func(_ string, at int64) bool { return at < run.LoadFrom }
	if isSurvey {
		isOfFirstStart = func(node string, at int64) bool {
			hasRecovered := len(faults) > 1 && !slices.ContainsFunc(run.Events.Notes, isExit)
			return hasRecovered && slices.Contains(faults[0].Nodes, node) && faults[0].From < at && at < faults[1].From
		}
	}
	var kinds []disktrace.Step
	for _, disk := range disks {
		for _, o := range disk.Steps {
			if isOfFirstStart(disk.Node, o.At) && !slices.Contains(kinds, o.Kind) {
				kinds = append(kinds, o.Kind)
			}
		}
	}
	hasPeers := slices.ContainsFunc(disks, func(d *disktrace.Disk) bool { return d.Node != disks[0].Node })
	if len(kinds) > 0 && hasPeers && !isSurvey {
		return []crashsteps.Episode{survey}
	}
	rank := map[disktrace.Op]int{disktrace.OpTear: -1}
	slices.SortStableFunc(kinds, func(a, b disktrace.Step) int { return cmp.Compare(rank[a.Op], rank[b.Op]) })
	for _, kind := range kinds {
		all = append(all, crashsteps.Episode{Situation: crashsteps.FirstStart, Steps: []disktrace.Step{kind}})
	}
	return all
}

func isExit(n histories.Noted) bool { return n.Note == histories.NoteExit }
