// This file adds to a timeline the faults on its replicas, and the changes of their roles and log ends
// that the harness saw.

package cause

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/disktrace"
	"github.com/assay-project/assay/internal/text"
)

const (
	// settleTime is how long a cluster may still be reacting to a healed fault, in ns.
	settleTime = int64(2 * time.Second)
	// maxChanges is the number of most recent partition state changes that a location lists.
	maxChanges = 16
	// decisiveFaults is the number of most recent faults that are decisive if no cause cites any.
	decisiveFaults = 3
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

// addFaults adds the faults and the stops that affect the subject's partition. cited lists a proven cause's faults.
func (b *timelineBuilder) addFaults(cited []int) {
	o := b.onset
	if len(cited) == 0 {
		cited = b.suspectedFaults()
	}
	unrelated := b.nodesWithoutReplica(o.part)
	for i := range b.run.Events.Strikes {
		fault, rank := &b.run.Events.Strikes[i], background
		switch {
		case slices.Contains(cited, i):
			rank = decisive
		case slices.Contains(b.faults, i):
			rank = nearby
		case fault.Missed || fault.Refused() || !b.affectsPartition(fault, o.part, unrelated):
			continue
		}
		injected := step{sighting: faultSighting(fault), kind: StepFault, relevance: rank, duringOnset: slices.Contains(b.faults, i)}
		b.add(injected)
		for _, node := range fault.Nodes {
			b.addDroppedFiles(fault, node, injected)
		}
	}
	for _, s := range b.stops {
		stopped := step{sighting: stopSighting(s), kind: StepSeen}
		precedesDamage := b.from <= s.At && s.At <= o.firstBad.at
		if s == o.stop || precedesDamage && slices.Contains(b.affected, stopped.node) {
			stopped.relevance = decisive
		}
		if stopped.text != o.firstBad.text && !slices.Contains(unrelated, stopped.node) {
			b.add(stopped)
		}
	}
}

// suspectedFaults returns the last faults before the damage, and the last one on the affected node.
func (b *timelineBuilder) suspectedFaults() []int {
	recent := slices.Clone(b.faults[max(0, len(b.faults)-decisiveFaults):])
	for _, i := range slices.Backward(b.faults) {
		if slices.Contains(b.run.Events.Strikes[i].Nodes, b.onset.firstBad.node) {
			return appendNew(recent, i)
		}
	}
	return recent
}

// addClusterChanges adds the partition's elections, and its other changes of state.
func (b *timelineBuilder) addClusterChanges() {
	part := b.subject.part
	changes := slices.Concat(sampledChanges(b.run.Events.Observations[part]), b.harnessNoteEvents(part), b.loggedElections(part))
	slices.SortStableFunc(changes, func(x, y step) int { return compareByTime(x.sighting, y.sighting) })
	changes = slices.CompactFunc(changes, func(x, y step) bool { return x.text == y.text && (x.at < b.from) == (y.at < b.from) })
	room := maxChanges
	for i := range slices.Backward(changes) {
		if s := &changes[i]; room > 0 && b.from <= s.at && s.at <= b.onset.firstBad.at {
			s.relevance, s.duringOnset = nearby, true
			room--
		}
	}
	b.steps = slices.Concat(b.steps, changes, b.sampledRecoveries(part))
}

// sampledRecoveries returns the first log end that a replica reported after each of its restarts.
func (an *analyzer) sampledRecoveries(part int32) (all []step) {
	view := evidence.Of(an.run, part)
	for fault := range an.run.Timeline.All(timeline.Ever(), timeline.With(histories.Crashes|histories.Restarts|histories.StopsCleanly)) {
		for _, node := range fault.Nodes {
			samples := view.SamplesFrom(fault.To)
			i := slices.IndexFunc(samples, func(o histories.Observation) bool { return o.Asked >= fault.To && o.Log(node) != nil })
			if i < 0 || an.lastCrashOf(node, samples[i].Asked) > fault.To {
				continue
			}
			seen := sightingf(samples[i].Answered, node, "%s first reported a log end of %d after its restart", node, samples[i].Log(node).End)
			all = append(all, step{sighting: seen, kind: StepSeen, change: recovery})
		}
	}
	return all
}

func faultSighting(fault *histories.Strike) sighting {
	phrase := wording.Fault(fault, fault.Nodes) + " (" + fault.Fault
	if fault.Healed() && wording.Seconds(fault.To-fault.From) != wording.Seconds(0) {
		phrase += ", for " + wording.Seconds(fault.To-fault.From)
	}
	s := sighting{at: fault.From, text: phrase + ")"}
	if len(fault.Nodes) == 1 {
		s.node = fault.Nodes[0]
	}
	return s
}

// addDroppedFiles follows the step of a fault with one for the files that it dropped on a node. It names
// the file that the subject depends on, or else the one that lost most.
func (b *timelineBuilder) addDroppedFiles(fault *histories.Strike, node string, s step) {
	files, _ := fault.Dropped.Of(node, b.onset.part)
	if len(files) == 0 {
		return
	}
	needed := b.subjectFiles()
	dependence := func(f histories.DroppedFile) int {
		if slices.Contains(needed, f.Path) {
			return 2
		}
		return min(len(f.Parts), 1)
	}
	f := slices.MaxFunc(files, func(x, y histories.DroppedFile) int {
		return cmp.Or(dependence(x)-dependence(y), cmp.Compare(x.Synced, y.Synced), cmp.Compare(x.Bytes, y.Bytes))
	})
	s.sighting = sightingf(fault.From, node, "%s lost %s", node, describeDropped(&f))
	if len(files) > 1 {
		s.text += ", and changes to " + text.Count(len(files)-1, "other file")
	}
	if isOtherFile := len(needed) > 0 && dependence(f) == 0; isOtherFile || node != b.onset.firstBad.node {
		s.relevance = min(s.relevance, nearby)
	}
	b.add(s)
}

// subjectFiles returns the first damaged file of a stop, or else the files that the subject was written to.
func (b *timelineBuilder) subjectFiles() (paths []string) {
	if stop := b.onset.stop; stop != nil && len(stop.Files) > 0 {
		return stop.Files[:1]
	}
	for _, value := range b.subject.values {
		for _, c := range disktrace.Of(b.run.Whole()).Copies(value, 0) {
			paths = append(paths, c.Path)
		}
	}
	return paths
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
func sampledChanges(samples []histories.Observation) (all []step) {
	var last histories.Observation // the latest value of each field
	ends := make(map[string]int64)
	for i := range samples {
		o := &samples[i]
		add := func(node, format string, args ...any) {
			all = append(all, step{sighting: sightingf(o.Answered, node, format, args...), kind: StepLeader})
		}
		for _, l := range o.Logs {
			if l.End < ends[l.Node] {
				fell := sightingf(o.Answered, l.Node, "%s's reported log end fell from %d to %d", l.Node, ends[l.Node], l.End)
				all = append(all, step{sighting: fell, kind: StepSeen, change: truncation})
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
			all = append(all, termStep(o.Answered, o.Leader, "was the leader"+epochSuffix(o.Epoch)))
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

func termStep(at int64, leader, predicate string) step {
	return step{sighting: sighting{at: at, node: leader, text: leader + " " + predicate}, kind: StepLeader, change: newTerm}
}

// harnessNoteEvents returns the promotions and catch-ups that the harness recorded.
func (an *analyzer) harnessNoteEvents(part int32) (all []step) {
	unrelated := an.nodesWithoutReplica(part)
	for i := range an.run.Events.Notes {
		switch n := &an.run.Events.Notes[i]; {
		case slices.Contains(unrelated, n.Node()):
		case n.Note == histories.NoteCaughtUp:
			all = append(all, step{sighting: sightingf(n.Time, n.Node(), "%s reported that it had caught up", n.Node()), kind: StepLeader})
		case n.Promote != nil && n.Promote.Forced:
			all = append(all, termStep(n.Time, n.Node(), "was promoted by force"))
		case n.Promote != nil:
			all = append(all, termStep(n.Time, n.Node(), "was promoted"))
		}
	}
	return all
}

// loggedElections returns the elections in the event logs, for a run without samples.
func (an *analyzer) loggedElections(part int32) (all []step) {
	if an.trace == nil || part < 0 || len(an.run.Events.Observations[part]) > 0 {
		return nil
	}
	batches := an.trace.Batches(part, 0)
	if len(batches) == 0 {
		return nil
	}
	for _, t := range batches[0].Writer.Group.Terms {
		all = append(all, termStep(t.From, t.Leader.Node, "became the leader"+epochSuffix(&t.Epoch)))
	}
	return all
}
