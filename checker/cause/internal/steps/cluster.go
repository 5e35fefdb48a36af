// This file adds to a timeline the faults on its replicas, and the changes of their roles and log ends
// that the harness saw.

package steps

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/onset"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

const (
	// maxChanges is the number of most recent partition state changes that a location lists.
	maxChanges = 16
	// decisiveFaults is the number of most recent faults that are decisive if no cause cites any.
	decisiveFaults = 3
)

// faultsBefore returns the indexes of the faults that affect an onset's partition and began before
// the damage was seen. It selects the faults that were active during the onset, the faults that the
// cause cites, and the last fault on the affected node.
func (src *Source) faultsBefore(o *onset.Onset, cited []int) []int {
	if o.OnlyCitedFaults {
		return slices.Compact(records.Sorted(slices.Concat(cited, src.activeFaults(o))))
	}
	found, lastOnNode := []int{}, -1
	unrelated := src.nodesWithoutReplica(o.Part)
	for i := range src.Run.Events.Strikes {
		fault := &src.Run.Events.Strikes[i]
		if fault.Missed || fault.Refused() || earliestStart(fault) >= o.FirstBad.At || !src.affectsPartition(fault, o.Part, unrelated) {
			continue
		}
		if fault.To >= o.LastGood.At-records.SettleTime || fault == o.ActiveFault || slices.Contains(cited, i) {
			found = append(found, i)
		}
		if slices.Contains(fault.Nodes, o.FirstBad.Node) {
			lastOnNode = i
		}
	}
	if lastOnNode >= 0 {
		found = append(found, lastOnNode)
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// activeFaults returns the indexes of the faults that affected an onset's partition at either of its bounds.
func (src *Source) activeFaults(o *onset.Onset) (found []int) {
	unrelated := src.nodesWithoutReplica(o.Part)
	for i := range src.Run.Events.Strikes {
		fault := &src.Run.Events.Strikes[i]
		isActiveAt := func(s onset.Sighting) bool { return s.Seen() && fault.From < s.At && s.At <= fault.To }
		tookEffect := !fault.Missed && !fault.Refused()
		if tookEffect && (isActiveAt(o.LastGood) || isActiveAt(o.FirstBad)) && src.affectsPartition(fault, o.Part, unrelated) {
			found = append(found, i)
		}
	}
	return found
}

// earliestStart returns when a fault may have begun, in ns. An outage of an existing cluster is
// recorded when it is detected, which can be after a client saw its damage.
func earliestStart(fault *histories.Strike) int64 {
	if records.HasUnknownEffects(fault) {
		return fault.From - checker.Fenced
	}
	return fault.From
}

// nodesWithoutReplica returns the brokers that never had a replica of a partition. Auxiliary nodes,
// such as controllers, are not among them, because they serve every partition.
func (src *Source) nodesWithoutReplica(part int32) []string {
	if part < 0 {
		return nil
	}
	return slices.DeleteFunc(src.AllMembers(), func(node string) bool {
		assigned := func(o histories.Observation) bool { return slices.Contains(o.Replicas, node) }
		return slices.Contains(src.MembersOf(part), node) || slices.ContainsFunc(src.Run.Events.Observations[part], assigned)
	})
}

func (src *Source) affectsPartition(fault *histories.Strike, part int32, unrelated []string) bool {
	if fault.Has(histories.ChangesConfig) { // see histories.NoteSetting
		return part < 0 || src.Run.Topics[part] == src.Run.Topics[0]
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
	unrelated, active := b.nodesWithoutReplica(o.Part), b.activeFaults(o)
	for i := range b.Run.Events.Strikes {
		fault, rank := &b.Run.Events.Strikes[i], background
		switch {
		case slices.Contains(cited, i), slices.Contains(active, i):
			rank = Decisive
		case slices.Contains(b.faults, i):
			rank = nearby
		case fault.Missed || fault.Refused() || !b.affectsPartition(fault, o.Part, unrelated):
			continue
		}
		injected := step{Kind: faultKind, Relevance: rank, duringOnset: slices.Contains(b.faults, i)}
		injected.At, injected.Text = fault.From, wording.Injection(fault)
		if len(fault.Nodes) == 1 {
			injected.Node = fault.Nodes[0]
		}
		files := injected
		injected.isRequired = slices.Contains(active, i)
		b.add(injected)
		for _, node := range fault.Nodes {
			b.addDroppedFiles(fault, node, files)
		}
	}
	for _, s := range b.Stops {
		stopped := step{Sighting: onset.StopSighting(s), Kind: seenKind}
		precedesDamage := b.from <= s.At && s.At <= o.FirstBad.At
		if s == o.Stop || precedesDamage && slices.Contains(b.affected, stopped.Node) {
			stopped.Relevance = Decisive
		}
		if stopped.Text != o.FirstBad.Text && !slices.Contains(unrelated, stopped.Node) {
			b.add(stopped)
		}
	}
}

// suspectedFaults returns the last faults before the damage, and the last one on the affected node.
func (b *timelineBuilder) suspectedFaults() []int {
	recent := slices.Clone(b.faults[max(0, len(b.faults)-decisiveFaults):])
	for _, i := range slices.Backward(b.faults) {
		if slices.Contains(b.Run.Events.Strikes[i].Nodes, b.onset.FirstBad.Node) {
			return records.AppendNew(recent, i)
		}
	}
	return recent
}

// addClusterChanges adds the partition's elections, and its other changes of state.
func (b *timelineBuilder) addClusterChanges() {
	part := b.subject.part
	changes := slices.Concat(b.leaderChanges(part), b.harnessNoteEvents(part), b.loggedElections(part))
	slices.SortStableFunc(changes, func(x, y step) int { return onset.CompareByTime(x.Sighting, y.Sighting) })
	changes = slices.CompactFunc(changes, func(x, y step) bool { return x.Text == y.Text && (x.At < b.from) == (y.At < b.from) })
	room := maxChanges
	for i := range slices.Backward(changes) {
		if s := &changes[i]; room > 0 && b.from <= s.At && s.At <= b.onset.FirstBad.At {
			s.Relevance, s.duringOnset = nearby, true
			room--
		}
	}
	b.steps = slices.Concat(b.steps, changes, b.sampledRecoveries(part))
}

// leaderChanges returns the sampled changes of a partition. Without terms, the acknowledgements show
// its leaders instead, in a split brain or for a queue without samples. A log shows them by its offsets.
func (src *Source) leaderChanges(part int32) []step {
	all := sampledChanges(src.Run, evidence.Of(src.Run, part))
	if src.Run.HasTerms() {
		return all
	}
	acting := src.Run.ActingLeaders(part)
	isUnsampledQueue := len(all) == 0 && src.Run.IsQueue()
	if len(acting.SplitBrains) == 0 && !isUnsampledQueue || len(acting.Periods) < 2 {
		return all
	}
	all = slices.DeleteFunc(all, func(s step) bool { return s.change == onset.NewTerm })
	for i, p := range acting.Periods {
		text := p.Node + " began to acknowledge writes"
		if slices.ContainsFunc(acting.Periods[:i], func(earlier recorded.Leadership) bool { return earlier.To > p.From }) {
			text = p.Node + " became a second leader (a split brain)"
		}
		all = append(all, termStep(p.From, p.Node, text))
	}
	return all
}

// addOfflinePeriods adds when a queue's consumers disconnected and returned.
func (b *timelineBuilder) addOfflinePeriods() {
	for _, p := range b.OfflinePeriods() {
		if p.To < b.onset.LastGood.At || p.From > b.onset.FirstBad.At {
			continue
		}
		s := step{Sighting: onset.Sighting{At: p.From, Text: "no consumer was connected any more"}, Kind: seenKind}
		if b.anomaly.Class == checker.LostWrite && p.Contains(b.onset.LastGood.At) {
			s.Relevance = Decisive
		}
		b.add(s)
		if p.To != histories.Never {
			s.At, s.Text = p.To, "a consumer returned"
			b.add(s)
		}
	}
}

// sampledRecoveries returns the first log end that a replica reported after each of its restarts.
func (src *Source) sampledRecoveries(part int32) (all []step) {
	view := evidence.Of(src.Run, part)
	for fault := range src.Run.Timeline.All(timeline.Ever(), timeline.With(histories.Crashes|histories.Restarts|histories.StopsCleanly)) {
		for _, node := range fault.Nodes {
			samples := view.SamplesFrom(fault.To)
			i := slices.IndexFunc(samples, func(o histories.Observation) bool {
				return o.Asked >= fault.To && o.Log(node) != nil && !o.Log(node).IsOnlyClaim()
			})
			if i < 0 || src.LastCrashOf(node, samples[i].Asked) > fault.To {
				continue
			}
			seen := onset.Sightingf(samples[i].Answered, node, "%s first reported a log end of %d after its restart", node, samples[i].Log(node).End)
			all = append(all, step{Sighting: seen, Kind: seenKind, change: onset.Recovery})
		}
	}
	return all
}

// addDroppedFiles follows the step of a fault with one for the files that it dropped on a node. It names
// the file that the subject depends on, or else the one that lost most.
func (b *timelineBuilder) addDroppedFiles(fault *histories.Strike, node string, s step) {
	files, _ := fault.Dropped.Of(node, b.onset.Part)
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
	s.Node, s.Text = node, wording.Dropped(node, &f, len(files)-1)
	if isOtherFile := len(needed) > 0 && dependence(f) == 0; isOtherFile || node != b.onset.FirstBad.Node {
		s.Relevance = min(s.Relevance, nearby)
	}
	b.add(s)
}

// subjectFiles returns the first damaged file of a stop, or else the files that the subject was written to.
func (b *timelineBuilder) subjectFiles() (paths []string) {
	if stop := b.onset.Stop; stop != nil && len(stop.Files) > 0 {
		return stop.Files[:1]
	}
	for _, value := range b.subject.values {
		for _, c := range disktrace.Of(b.Run.Whole()).Copies(value, 0) {
			paths = append(paths, c.Path)
		}
	}
	return paths
}

// sampledChanges returns the changes between consecutive samples, the harness's periodic snapshots
// of a partition's leader, ISR and log end offsets.
func sampledChanges(run *recorded.Run, view *evidence.Partition) (all []step) {
	var term *epochs.Term
	var last histories.Observation // the latest value of each field
	ends := make(map[string]int64)
	for i := range view.Samples {
		o := &view.Samples[i]
		add := func(node, format string, args ...any) {
			all = append(all, step{Sighting: onset.Sightingf(o.Answered, node, format, args...), Kind: leaderKind})
		}
		for _, l := range o.Logs {
			if onset.ReportedLog(run, o, l.Node) == nil {
				continue
			}
			if l.End < ends[l.Node] {
				fell := onset.Sightingf(o.Answered, l.Node, "%s's reported log end fell from %d to %d", l.Node, ends[l.Node], l.End)
				all = append(all, step{Sighting: fell, Kind: seenKind, change: onset.Truncation})
			}
			ends[l.Node] = l.End
		}
		if o.Epoch != nil && last.Epoch != nil && *o.Epoch < *last.Epoch {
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
			add("", "the %s had no leader", map[bool]string{false: "partition", true: "queue"}[run.IsQueue()])
			term, last.Leaderless = nil, true
		case view.ShowsFormerLeader(i):
			add(o.Leader, "%s still claimed to lead", o.Leader)
		case o.Leader != "" && view.TermOfSample(i) != term:
			all = append(all, termStep(o.Answered, o.Leader, wording.Leader(o.Leader, view.TermOfSample(i).Epoch)))
			term, last.Leaderless = view.TermOfSample(i), false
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

// addedNodes returns the nodes that are in after but not in before. It returns none if either set
// was not observed.
func addedNodes(before, after []string) []string {
	if before == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(after), func(node string) bool { return slices.Contains(before, node) })
}

func termStep(at int64, leader, text string) step {
	return step{Sighting: onset.Sighting{At: at, Node: leader, Text: text}, Kind: leaderKind, change: onset.NewTerm}
}

// harnessNoteEvents returns the promotions and catch-ups that the harness recorded.
func (src *Source) harnessNoteEvents(part int32) (all []step) {
	unrelated := src.nodesWithoutReplica(part)
	for i := range src.Run.Events.Notes {
		switch n := &src.Run.Events.Notes[i]; {
		case slices.Contains(unrelated, n.Node()):
		case n.Note == histories.NoteCaughtUp:
			all = append(all, step{Sighting: onset.Sightingf(n.Time, n.Node(), "%s reported that it had caught up", n.Node()), Kind: leaderKind})
		case n.Promote != nil && n.Promote.Forced:
			all = append(all, termStep(n.Time, n.Node(), n.Node()+" was promoted by force"))
		case n.Promote != nil:
			all = append(all, termStep(n.Time, n.Node(), n.Node()+" was promoted"))
		}
	}
	return all
}

// loggedElections returns the elections in the event logs, for a run without samples.
func (src *Source) loggedElections(part int32) (all []step) {
	if src.Trace == nil || part < 0 || len(src.Run.Events.Observations[part]) > 0 {
		return nil
	}
	batches := src.BatchesAt(part, 0)
	if len(batches) == 0 {
		return nil
	}
	for _, t := range batches[0].Writer.Group.Terms {
		all = append(all, termStep(t.From, t.Leader.Node, fmt.Sprintf("%s became the leader in epoch %d", t.Leader.Node, t.Epoch)))
	}
	return all
}
