// This file adds to a timeline what each replica did: its writes, syncs, truncations and recoveries. They
// come from the disk trace, the event logs and the server logs, if the run has them.

package steps

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/onset"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// decisiveUnusualLines is the number of unusual log lines that are decisive if the cause is unknown.
const decisiveUnusualLines = 3

// addDiskWrites adds the first write and sync of the subject's messages on each disk, and those after a removal.
func (b *timelineBuilder) addDiskWrites() {
	trace := disktrace.Of(b.Run.Whole())
	for i, value := range b.subject.values {
		first := trace.Copies(value, b.Run.SentAt(value))
		for n, c := range append(first, trace.Rewrites(value)...) {
			written := step{Sighting: onset.Sightingf(c.Written, c.Node, "%s wrote %d to %s", c.Node, value, c.Path), Kind: diskKind}
			if n >= len(first) {
				written.Text = fmt.Sprintf("%s wrote %d again to %s, after removing it", c.Node, value, c.Path)
			} else if c.Mapped {
				written.Text = fmt.Sprintf("%s had written %d to the mapped file %s", c.Node, value, c.Path)
			}
			isLostCopy := b.anomaly.Class == checker.LostWrite && slices.Contains(b.affected, c.Node)
			if i == 0 && (isLostCopy || b.anomaly.Class == checker.EarlyAck && !b.IsEarlyRemoval(b.anomaly)) {
				written.Relevance = Decisive
			}
			if c.Synced <= b.Run.End() { // the cluster's shutdown syncs everything
				b.add(step{Sighting: onset.Sightingf(c.Synced, c.Node, "%s synced %d", c.Node, value), Kind: diskKind, Relevance: written.Relevance})
			} else {
				written.Text += "; no sync of it was seen"
			}
			b.add(written)
		}
	}
}

// addRemovals adds how the nodes themselves removed their copies of a lost message, before the loss was seen.
// A later removal, such as a queue's compaction, explains nothing.
func (b *timelineBuilder) addRemovals() {
	w := b.LostWriteOf(b.anomaly)
	if b.anomaly.Class != checker.LostWrite || w == nil || b.Trace != nil {
		return
	}
	copies := fates.Of(b.Run, w, b.onset.FirstBad.ShownAt())
	verbs := map[fates.Fate]string{fates.Truncated: "truncated", fates.Deleted: "deleted", fates.Overwritten: "overwrote a part of"}
	for _, node := range slices.Sorted(maps.Keys(copies)) {
		if c := copies[node]; verbs[c.Fate] != "" {
			removed := step{Sighting: onset.Sightingf(c.At, node, "%s %s %s, which removed %d", node, verbs[c.Fate], c.Path, w.Value), Kind: diskKind}
			if slices.Contains(b.affected, node) {
				removed.Relevance, removed.change = Decisive, onset.Truncation
			}
			b.add(removed)
		}
	}
}

// addNodeEvents adds the copies of the subject's offsets, and the replicas' truncations and restarts.
func (b *timelineBuilder) addNodeEvents() {
	if b.Trace == nil {
		return
	}
	for _, offset := range b.subject.offsets {
		for _, batch := range b.BatchesAt(b.subject.part, offset) {
			for _, c := range b.Trace.Copies(batch) {
				b.addCopy(c, offset)
			}
		}
	}
	unrelated, isOwnLog := b.nodesWithoutReplica(b.subject.part), b.LogMatcher(b.subject.part)
	for _, e := range b.replicaEvents() {
		isOtherLog := e.Topic != 0 && !isOwnLog(replay.LogID{Topic: e.Topic, Part: e.Part})
		if isOtherLog || slices.Contains(unrelated, e.Node) {
			continue
		}
		s := step{Sighting: onset.Sighting{At: e.Time, Node: e.Node}, Kind: eventKind}
		switch e.Kind {
		case histories.NodeOpened:
			if b.LastCrashOf(e.Node, e.Time) == 0 {
				continue
			}
			s.Text, s.change = fmt.Sprintf("%s restarted with a log that ends at byte %d", e.Node, e.End), onset.Recovery
		case histories.NodeCut:
			s.Text, s.change = fmt.Sprintf("%s truncated its log to byte %d", e.Node, e.End), onset.Truncation
		case histories.NodeBegun:
			s.Text, s.change = fmt.Sprintf("%s reset its log to an empty one at byte %d", e.Node, e.End), onset.Truncation
		default:
			s.Text = e.Node + " failed to write or sync its log"
		}
		b.add(s)
	}
}

func (b *timelineBuilder) addCopy(c *replay.Copy, offset int64) {
	node := c.Node()
	entry := fmt.Sprintf("the entry of epoch %d at offset %d", c.Entry.Epoch, offset)
	b.add(step{Sighting: onset.Sighting{At: c.From, Node: node, Text: node + " stored " + entry}, Kind: eventKind})
	if c.Flushed() {
		b.add(step{Sighting: onset.Sighting{At: c.FlushedAt, Node: node, Text: node + " synced " + entry}, Kind: eventKind})
	}
	if c.Ending == replay.Kept {
		return
	}
	verb := map[replay.Ending]string{
		replay.MissingAtStart: "restarted without", replay.EmptyAtStart: "restarted with an empty log, without",
		replay.Truncated: "truncated", replay.Overwritten: "overwrote", replay.Removed: "moved its log start past",
	}[c.Ending]
	lost := step{Sighting: onset.Sightingf(c.Until, node, "%s %s %s", node, verb, entry), Kind: eventKind}
	if c.Ending != replay.Removed || b.ByRetention[b.anomaly] {
		lost.Relevance = Decisive
	}
	b.add(lost)
}

// replicaEvents returns the events that shorten or reload a log, and the failed writes.
func (src *Source) replicaEvents() []histories.NodeEvent {
	if src.logChanges == nil {
		src.logChanges = []histories.NodeEvent{}
		for _, e := range src.Run.NodeLog().All(histories.NodeOpened, histories.NodeCut, histories.NodeBegun, histories.NodeFailed) {
			src.logChanges = append(src.logChanges, *e)
		}
	}
	return src.logChanges
}

// addLogLines adds the replicas' log entries about truncations, recoveries and errors, and the unusual
// ones during the onset. Those are decisive if they are rare and name the partition or node, or if
// they are an affected node's warnings and the cause is unknown.
func (b *timelineBuilder) addLogLines(isUnexplained bool) {
	if b.onset.FirstBad.Seen() {
		b.addUnusualLines(isUnexplained)
	}
	part, unrelated := b.subject.part, b.nodesWithoutReplica(b.subject.part)
	for _, node := range slices.Sorted(maps.Keys(b.Logs)) {
		if slices.Contains(unrelated, node) {
			continue
		}
		for _, e := range b.onsets.NotableEntriesOf(node) {
			isOtherPartition := part >= 0 && len(e.Parts) > 0 && !slices.Contains(e.Parts, part)
			isOthersError := e.Change == onset.NoChange && !slices.Contains(b.affected, node)
			isInternalChange := e.IsInternal && e.Change != onset.NoChange && !e.IsOwnError && b.ignoresInternalTopics()
			if !isOtherPartition && !isOthersError && !isInternalChange {
				b.add(step{Sighting: e.Sighting, Kind: logKind, change: e.Change})
			}
		}
	}
}

// addStoredLines adds the log lines of a location, in place of logs that are not available.
func (b *timelineBuilder) addStoredLines(lines []judge.Sighting) {
	for _, l := range lines {
		line := onset.Sighting{At: l.AtMS * 1e6, Node: l.Node, Text: l.Text, Logged: true}
		b.add(step{Sighting: line, Kind: logKind, Relevance: nearby, change: onset.ChangeIn(serverlog.Line{Text: l.Text})})
	}
}

// addUnusualLines searches from the first fault that matters until the damage. It never reads past the
// start of the next fault.
func (b *timelineBuilder) addUnusualLines(isUnexplained bool) {
	o := b.onset
	healthyUntil, to := o.LastGood.At, o.FirstBad.At+onset.LogDelay
	for _, fault := range slices.Backward(b.Run.Events.Struck()) {
		if fault.From > o.FirstBad.At {
			to = min(to, fault.From)
		} else if fault.From < o.FirstBad.At {
			healthyUntil = fault.From
		}
	}
	query := serverlog.Query{
		Healthy: time.Duration(healthyUntil), From: time.Duration(b.from),
		To: time.Duration(to), Intact: time.Duration(o.LastGood.At),
		Nodes: append([]string{o.FirstBad.Node}, o.Nodes...), Partitions: make(map[string]bool),
	}
	for name, parts := range b.PartitionNames {
		if o.Part >= 0 {
			query.Partitions[name] = slices.Contains(parts, o.Part)
		}
	}
	room := 1
	if isUnexplained {
		room = decisiveUnusualLines
	}
	for _, e := range b.Logs.Unusual(query) {
		if b.ignoresInternalTopics() && e.Removal() != serverlog.NoRemoval && e.NamesInternalTopic() {
			continue
		}
		line := step{Sighting: onset.LogSighting(e.Node, e.Line, e.Quote()), Kind: logKind, Relevance: nearby}
		line.Count = e.Count
		isSuspect := serverlog.Entry{Line: e.Line}.IsWarning() && slices.Contains(query.Nodes, e.Node) && isUnexplained
		if room > 0 && int64(e.At) >= o.LastGood.At && (isSuspect || e.IsSpecific()) {
			line.Relevance = Decisive
			room--
		}
		b.add(line)
	}
}

// addLinesOfInterest adds the log entries that name both the subject's partition and its offset. It also makes
// one entry with a known text decisive: the last before the damage, preferably on the affected node.
func (b *timelineBuilder) addLinesOfInterest(known []string) {
	var match *step
	for _, node := range slices.Sorted(maps.Keys(b.Logs)) {
		for e := range serverlog.Entries(b.Logs[node]) {
			namesOffset := slices.ContainsFunc(b.subject.offsets, e.NamesOffset)
			isKnown := slices.ContainsFunc(known, func(text string) bool { return strings.Contains(e.Text, text) })
			if !e.Timed || !namesOffset && !isKnown {
				continue
			}
			line, parts := step{Sighting: onset.LogSighting(node, e.Line, e.Quote()), Kind: logKind}, b.onsets.PartitionsIn(e)
			namesPartition := slices.Contains(parts, b.subject.part)
			if namesOffset && namesPartition {
				b.add(line)
			}
			isInPeriod := b.from <= line.At && line.At <= b.onset.FirstBad.At+onset.LogDelay
			isOtherPartition := b.subject.part >= 0 && len(parts) > 0 && !namesPartition
			isBetter := match == nil || node == b.onset.FirstBad.Node || match.Node != b.onset.FirstBad.Node
			if isKnown && isInPeriod && !isOtherPartition && isBetter {
				match = &line
			}
		}
	}
	if match != nil {
		match.Relevance, match.change = Decisive, onset.KnownBug
		b.add(*match)
	}
}
