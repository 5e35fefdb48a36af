package steplearn

// This file learns the steps of a node's first start.

import (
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
func (l *Learner) firstStartsIn(run *recorded.Run) (all []crashsteps.Episode) {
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
			if !isOfFirstStart(disk.Node, o.At) {
				continue
			}
			if kind := (disktrace.Step{Op: o.Kind.Op, Path: l.names.kindOf(pathOf(o))}); !slices.Contains(kinds, kind) {
				kinds = append(kinds, kind)
			}
		}
	}
	hasPeers := slices.ContainsFunc(disks, func(d *disktrace.Disk) bool { return d.Node != disks[0].Node })
	if len(kinds) > 0 && hasPeers && !isSurvey {
		return []crashsteps.Episode{survey}
	}
	if l.atFirstStart == nil {
		l.atFirstStart = make(map[disktrace.Step]bool)
	}
	var others []crashsteps.Episode
	for _, kind := range kinds {
		e := crashsteps.Episode{Situation: crashsteps.FirstStart, Steps: []disktrace.Step{kind}}
		switch {
		case !isSurvey && !l.atFirstStart[kind]: // a generated name would be new in every run
			l.atFirstStart[kind] = true
		case kind.Op.IsTear():
			all = append(all, e)
		default:
			others = append(others, e)
		}
	}
	return append(all, others...)
}

func isExit(n histories.Noted) bool { return n.Note == histories.NoteExit }
