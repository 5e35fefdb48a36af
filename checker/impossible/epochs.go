package impossible

import (
	"slices"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// checkEpochsMonotonic reports the first time that each node led in a lower epoch than before. It ignores
// followers and candidates, which may report a term before they have stored it. Partition 0 stands for all,
// because the cluster is one replication group.
func (cs *checkState) checkEpochsMonotonic(isSynced bool) {
	highest, reported := make(map[string]histories.Observation), make(map[string]bool) // by node
	for _, now := range cs.run.Events.Observations[0] {
		if now.Leader == "" || now.Epoch == nil || reported[now.Leader] {
			continue
		}
		before, wasLeader := highest[now.Leader]
		hasDecreased := wasLeader && *now.Epoch < *before.Epoch
		switch {
		case !hasDecreased, cs.mayHaveLostEpoch(now.Leader, before.Asked, now.Answered, isSynced):
			highest[now.Leader] = now
		case before.Answered < now.Asked: // concurrent samples have no order
			reported[now.Leader] = true
			cs.report(violation{epochMonotonic, -1, now.Leader, now.Answered}, nil,
				"%s led in term %d, although it had led in term %d at %s",
				now.Leader, *now.Epoch, *before.Epoch, histories.Seconds(before.Answered))
		}
	}
}

// mayHaveLostEpoch reports whether a node may have lost the epoch that it had at one time by another. An
// operator's promotion or change of members may replace its data too.
func (cs *checkState) mayHaveLostEpoch(node string, from, until int64, isSynced bool) bool {
	hasCaveat := slices.ContainsFunc(cs.run.Events.Notes, func(n histories.Noted) bool {
		return n.Note == histories.NoteDoubt || n.Note == histories.NotePromote
	})
	harms := []histories.Harm{histories.HarmDisk, histories.HarmMembers}
	if !isSynced {
		harms = append(harms, histories.HarmUnsynced, histories.HarmWrites)
	}
	faults := cs.run.Timeline
	wasDamaged := faults.Any(timeline.Between(from, until), timeline.On(node), timeline.Harming(harms...))
	wasCorrupted := faults.Any(timeline.Until(until), timeline.On(node), timeline.Harming(histories.HarmBits)) // it may be read much later
	return hasCaveat || wasDamaged || wasCorrupted
}
