// This file lists the faults and cluster events that led up to a failure. They are selected by its
// onset: the interval from the last good observation to the first bad one. Each event is returned
// as a sighting, which is a time, a node and a description.

package cause

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

const (
	// settleTime is how long a cluster may still be reacting to a healed fault, in ns.
	settleTime = int64(2 * time.Second)
	// maxChanges is the number of most recent partition state changes that are listed.
	maxChanges = 16
)

// faultsBefore returns the indexes of the faults that affect an onset's partition and began before
// the damage was seen. It selects the faults that were active during the onset, the faults that the
// cause cites, and the last fault on the affected node.
func (an *analyzer) faultsBefore(o *onset, cited []int) []int {
	if o.onlyCitedFaults {
		return sorted(cited)
	}
	found, lastOnNode := []int{}, -1
	unrelated := an.nodesWithoutReplica(o.part)
	for i := range an.run.Events.Strikes {
		fault := &an.run.Events.Strikes[i]
		if fault.Missed || fault.Refused() || earliestStart(fault) >= o.firstBad.at || !an.affectsPartition(fault, o.part, unrelated) {
			continue
		}
		if fault.To >= o.lastGood.at-settleTime || fault == o.activeFault || slices.Contains(cited, i) {
			found = append(found, i)
		}
		if slices.Contains(fault.Nodes, o.firstBad.node) {
			lastOnNode = i
		}
	}
	if lastOnNode >= 0 {
		found = append(found, lastOnNode)
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// earliestStart returns when a fault may have begun, in ns. An outage of an existing cluster is
// recorded when it is detected, which can be after a client saw its damage.
func earliestStart(fault *histories.Strike) int64 {
	if hasUnknownEffects(fault) {
		return fault.From - checker.Fenced
	}
	return fault.From
}

// nodesWithoutReplica returns the brokers that never had a replica of a partition. Auxiliary nodes,
// such as controllers, are not among them, because they serve every partition.
func (an *analyzer) nodesWithoutReplica(part int32) (nodes []string) {
	if part < 0 {
		return nil
	}
	groups := an.groups
	for _, members := range groups {
		nodes = append(nodes, members...)
	}
	return slices.DeleteFunc(nodes, func(node string) bool {
		assigned := func(o histories.Observation) bool { return slices.Contains(o.Replicas, node) }
		return slices.Contains(groups[histories.GroupOf(part, len(groups))], node) ||
			slices.ContainsFunc(an.run.Events.Observations[part], assigned)
	})
}

func (an *analyzer) affectsPartition(fault *histories.Strike, part int32, unrelated []string) bool {
	if fault.Has(histories.ChangesConfig) { // see histories.NoteSetting
		return part < 0 || an.run.Topics[part] == an.run.Topics[0]
	}
	return len(fault.Nodes) == 0 || fault.Has(histories.CutsOtherLinks|histories.CutsClients) ||
		slices.ContainsFunc(fault.Nodes, func(node string) bool { return !slices.Contains(unrelated, node) })
}

// eventsBefore lists the given faults, and the partition's state changes between from and the
// damage.
func (an *analyzer) eventsBefore(o *onset, faults []int, from int64) []sighting {
	changes := slices.Concat(sampledChanges(an.run.Events.Observations[o.part]),
		an.harnessNoteEvents(o.part), an.loggedElections(o.part))
	changes = slices.DeleteFunc(changes, func(s sighting) bool { return s.at < from || s.at > o.firstBad.at })
	slices.SortStableFunc(changes, compareByTime)
	changes = slices.CompactFunc(changes, func(a, b sighting) bool { return a.text == b.text })
	var all []sighting
	for _, i := range faults {
		all = append(all, faultEvents(&an.run.Events.Strikes[i], o)...)
	}
	all = slices.Concat(all, o.related, changes[max(0, len(changes)-maxChanges):])
	slices.SortStableFunc(all, compareByTime)
	return all
}

// faultEvents describes an injection, and the partition's files that it dropped.
func faultEvents(fault *histories.Strike, o *onset) []sighting {
	phrase := wording.Fault(fault, fault.Nodes) + " (" + fault.Fault
	if fault.Healed() && wording.Seconds(fault.To-fault.From) != wording.Seconds(0) {
		phrase += ", for " + wording.Seconds(fault.To-fault.From)
	}
	all := []sighting{{at: fault.From, text: phrase + ")"}}
	if len(fault.Nodes) == 1 {
		all[0].node = fault.Nodes[0]
	}
	for _, node := range fault.Nodes {
		files, _ := fault.Dropped.Of(node, o.part)
		if len(files) == 0 {
			continue
		}
		// Prefer a file of this partition to a file that may belong to any partition, and then one
		// that lost synced data.
		f := slices.MaxFunc(files, func(a, b histories.DroppedFile) int {
			return cmp.Or(min(len(a.Parts), 1)-min(len(b.Parts), 1), cmp.Compare(a.Synced, b.Synced), cmp.Compare(a.Bytes, b.Bytes))
		})
		dropped := sightingf(fault.From, node, "%s lost %s", node, describeDropped(&f))
		if len(files) > 1 {
			dropped.text += ", and changes to " + text.Count(len(files)-1, "other file")
		}
		all = append(all, dropped)
	}
	return all
}

func describeDropped(f *histories.DroppedFile) string {
	switch {
	case f.Synced > 0:
		return text.Count(f.Synced, "synced byte") + " of " + f.Path + ", whose directory entry was not synced"
	case f.Bytes > 0:
		return text.Count(f.Bytes, "unsynced byte") + " of " + f.Path
	}
	return "an unsynced change to " + f.Path
}

// sampledChanges returns the changes between consecutive samples, the harness's periodic snapshots
// of a partition's leader, ISR and log end offsets.
func sampledChanges(samples []histories.Observation) (all []sighting) {
	var last histories.Observation // the latest value of each field
	ends := make(map[string]int64)
	for i := range samples {
		o := &samples[i]
		add := func(node, format string, args ...any) {
			all = append(all, sightingf(o.Answered, node, format, args...))
		}
		for _, l := range o.Logs {
			if l.End < ends[l.Node] {
				add(l.Node, "%s's reported log end fell from %d to %d", l.Node, ends[l.Node], l.End)
			}
			ends[l.Node] = l.End
		}
		bothEpochs := o.Epoch != nil && last.Epoch != nil
		if bothEpochs && *o.Epoch < *last.Epoch {
			continue // the sample came from a deposed leader
		}
		for _, node := range addedNodes(o.Replicas, last.Replicas) {
			add(node, "%s's replica was removed from the assignment", node)
		}
		for _, node := range addedNodes(last.Replicas, o.Replicas) {
			add(node, "%s was assigned a replica", node)
		}
		switch {
		case o.Leaderless && !last.Leaderless:
			add("", "the partition had no leader")
			last.Leader, last.Leaderless = "", true
		case o.Leader != "" && (o.Leader != last.Leader || bothEpochs && *o.Epoch > *last.Epoch):
			add(o.Leader, "%s was the leader%s", o.Leader, epochSuffix(o.Epoch))
			last.Leader, last.Leaderless = o.Leader, false
		}
		if changed := slices.Concat(addedNodes(last.ISR, o.ISR), addedNodes(o.ISR, last.ISR)); len(changed) > 0 {
			add(changed[0], "the in-sync replicas changed from %v to %v", last.ISR, o.ISR)
		}
		last.Epoch = cmp.Or(o.Epoch, last.Epoch)
		if o.Replicas != nil {
			last.Replicas = o.Replicas
		}
		if o.ISR != nil {
			last.ISR = o.ISR
		}
	}
	return all
}

func epochSuffix(epoch *int64) string {
	if epoch == nil {
		return ""
	}
	return fmt.Sprintf(" in epoch %d", *epoch)
}

// addedNodes returns the nodes that are in after but not in before. It returns none if either set
// was not observed.
func addedNodes(before, after []string) []string {
	if before == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(after), func(node string) bool { return slices.Contains(before, node) })
}

// harnessNoteEvents returns the promotions and catch-ups that the harness recorded.
func (an *analyzer) harnessNoteEvents(part int32) (all []sighting) {
	unrelated := an.nodesWithoutReplica(part)
	for i := range an.run.Events.Notes {
		switch n := &an.run.Events.Notes[i]; {
		case slices.Contains(unrelated, n.Node()):
		case n.Note == histories.NoteCaughtUp:
			all = append(all, sighting{n.Time, n.Node(), n.Node() + " reported that it had caught up"})
		case n.Promote != nil && n.Promote.Forced:
			all = append(all, sighting{n.Time, n.Node(), n.Node() + " was promoted by force"})
		case n.Promote != nil:
			all = append(all, sighting{n.Time, n.Node(), n.Node() + " was promoted"})
		}
	}
	return all
}

// loggedElections returns the elections in the event logs, for a run without samples.
func (an *analyzer) loggedElections(part int32) (all []sighting) {
	if an.trace == nil || part < 0 || len(an.run.Events.Observations[part]) > 0 {
		return nil
	}
	batches := an.trace.Batches(part, 0)
	if len(batches) == 0 {
		return nil
	}
	for _, t := range batches[0].Writer.Group.Terms {
		all = append(all, sighting{t.From, t.Leader.Node, t.Leader.Node + " became the leader" + epochSuffix(&t.Epoch)})
	}
	return all
}
