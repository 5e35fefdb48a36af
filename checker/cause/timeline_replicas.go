// This file adds to a timeline what each replica did: its writes, syncs, truncations and recoveries. They
// come from the disk trace, the event logs and the server logs, if the run has them.

package cause

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/disktrace"
	"github.com/assay-project/assay/internal/serverlog"
	"github.com/assay-project/assay/internal/text"
)

// decisiveUnusualLines is the number of unusual log lines that are decisive if the cause is unknown.
const decisiveUnusualLines = 3

// addDiskWrites adds the first write and sync of the subject's messages on each disk.
func (b *timelineBuilder) addDiskWrites() {
	trace := disktrace.Of(b.run.Whole())
	for i, value := range b.subject.values {
		sent := int64(0)
		if n := b.run.SendOf(value); n >= 0 {
			sent = b.run.Sends[n].Call
		}
		for _, c := range trace.Copies(value, sent) {
			written := step{sighting: sightingf(c.Written, c.Node, "%s wrote %d to %s", c.Node, value, c.Path), kind: StepDisk}
			if c.Mapped {
				written.text = fmt.Sprintf("%s had written %d to the mapped file %s", c.Node, value, c.Path)
			}
			isLostCopy := b.anomaly.Class == checker.LostWrite && slices.Contains(b.affected, c.Node)
			if i == 0 && (isLostCopy || b.anomaly.Class == checker.EarlyAck) {
				written.relevance = decisive
			}
			if c.Synced <= b.run.End() { // the cluster's shutdown syncs everything
				b.add(step{sighting: sightingf(c.Synced, c.Node, "%s synced %d", c.Node, value), kind: StepDisk, relevance: written.relevance})
			} else {
				written.text += "; no sync of it was seen"
			}
			b.add(written)
		}
	}
}

// addNodeEvents adds the copies of the subject's offsets, and the replicas' truncations and restarts.
func (b *timelineBuilder) addNodeEvents() {
	if b.trace == nil {
		return
	}
	for _, offset := range b.subject.offsets {
		for _, batch := range b.trace.Batches(b.subject.part, offset) {
			for _, c := range b.trace.Copies(batch) {
				b.addCopy(c, offset)
			}
		}
	}
	unrelated := b.nodesWithoutReplica(b.subject.part)
	for _, e := range b.replicaEvents() {
		isOtherLog := e.Topic != 0 && (b.subject.part < 0 || !b.trace.Partitions.Matches(b.subject.part, replay.LogID{Topic: e.Topic, Part: e.Part}))
		if isOtherLog || slices.Contains(unrelated, e.Node) {
			continue
		}
		s := step{sighting: sighting{at: e.Time, node: e.Node}, kind: StepEvent}
		switch e.Kind {
		case histories.NodeOpened:
			if b.lastCrashOf(e.Node, e.Time) == 0 {
				continue
			}
			s.text, s.change = fmt.Sprintf("%s restarted with a log that ends at byte %d", e.Node, e.End), recovery
		case histories.NodeCut:
			s.text, s.change = fmt.Sprintf("%s truncated its log to byte %d", e.Node, e.End), truncation
		case histories.NodeBegun:
			s.text, s.change = fmt.Sprintf("%s reset its log to an empty one at byte %d", e.Node, e.End), truncation
		default:
			s.text = e.Node + " failed to write or sync its log"
		}
		b.add(s)
	}
}

func (b *timelineBuilder) addCopy(c *replay.Copy, offset int64) {
	node := c.Node()
	entry := fmt.Sprintf("the entry of epoch %d at offset %d", c.Entry.Epoch, offset)
	b.add(step{sighting: sighting{at: c.From, node: node, text: node + " stored " + entry}, kind: StepEvent})
	if c.Flushed() {
		b.add(step{sighting: sighting{at: c.FlushedAt, node: node, text: node + " synced " + entry}, kind: StepEvent})
	}
	if c.Ending == replay.Kept {
		return
	}
	verb := map[replay.Ending]string{
		replay.MissingAtStart: "restarted without", replay.EmptyAtStart: "restarted with an empty log, without",
		replay.Truncated: "truncated", replay.Overwritten: "overwrote", replay.Removed: "moved its log start past",
	}[c.Ending]
	lost := step{sighting: sightingf(c.Until, node, "%s %s %s", node, verb, entry), kind: StepEvent}
	if c.Ending != replay.Removed || b.byRetention[b.anomaly] {
		lost.relevance = decisive
	}
	b.add(lost)
}

// replicaEvents returns the events that shorten or reload a log, and the failed writes.
func (an *analyzer) replicaEvents() []histories.NodeEvent {
	if an.logChanges == nil {
		an.logChanges = []histories.NodeEvent{}
		for _, e := range an.run.NodeLog().All(histories.NodeOpened, histories.NodeCut, histories.NodeBegun, histories.NodeFailed) {
			an.logChanges = append(an.logChanges, *e)
		}
	}
	return an.logChanges
}

// addLogLines adds the replicas' log entries about truncations, recoveries and errors, and the unusual
// ones during the onset. Those are decisive if they are rare and name the partition or node, or if
// they are an affected node's warnings and the cause is unknown.
func (b *timelineBuilder) addLogLines(isUnexplained bool) {
	if b.onset.firstBad.seen() {
		b.addUnusualLines(isUnexplained)
	}
	part, unrelated := b.subject.part, b.nodesWithoutReplica(b.subject.part)
	for _, node := range slices.Sorted(maps.Keys(b.system.Logs)) {
		if slices.Contains(unrelated, node) {
			continue
		}
		for _, e := range b.notableEntriesOf(node) {
			isOtherPartition := part >= 0 && len(e.parts) > 0 && !slices.Contains(e.parts, part)
			isOthersError := e.change == noChange && !slices.Contains(b.affected, node)
			if !isOtherPartition && !isOthersError {
				b.add(step{sighting: e.sighting, kind: StepLog, change: e.change})
			}
		}
	}
}

// addStoredLines adds the log lines of a location, in place of logs that are not available.
func (b *timelineBuilder) addStoredLines(lines []judge.Sighting) {
	for _, l := range lines {
		line := sighting{at: l.AtMS * 1e6, node: l.Node, text: l.Text, logged: true}
		b.add(step{sighting: line, kind: StepLog, relevance: nearby, change: changeIn(l.Text)})
	}
}

// addUnusualLines searches from the first fault that matters until the damage. It never reads past the
// start of the next fault.
func (b *timelineBuilder) addUnusualLines(isUnexplained bool) {
	o := b.onset
	healthyUntil, to := o.lastGood.at, o.firstBad.at+logDelay
	for _, fault := range slices.Backward(b.run.Events.Struck()) {
		if fault.From > o.firstBad.at {
			to = min(to, fault.From)
		} else if fault.From < o.firstBad.at {
			healthyUntil = fault.From
		}
	}
	query := serverlog.Query{
		Healthy: time.Duration(healthyUntil), From: time.Duration(b.from),
		To: time.Duration(to), Intact: time.Duration(o.lastGood.at),
		Nodes: append([]string{o.firstBad.node}, o.nodes...), Partitions: make(map[string]bool),
	}
	for name, parts := range b.system.PartitionNames {
		if o.part >= 0 {
			query.Partitions[name] = slices.Contains(parts, o.part)
		}
	}
	room := 1
	if isUnexplained {
		room = decisiveUnusualLines
	}
	for _, e := range b.logIndex.Unusual(query) {
		line := step{sighting: logSighting(e.Node, e.Line, e.Quote()), kind: StepLog, relevance: nearby}
		line.count = e.Count
		isSuspect := serverlog.Entry{Line: e.Line}.IsWarning() && slices.Contains(query.Nodes, e.Node) && isUnexplained
		if room > 0 && int64(e.At) >= o.lastGood.at && (isSuspect || e.IsSpecific()) {
			line.relevance = decisive
			room--
		}
		b.add(line)
	}
}

// logSighting quotes the entry that begins with a line. A JSON record is written as text.
func logSighting(node string, line serverlog.Line, quote string) sighting {
	if strings.HasPrefix(line.Text, "{") {
		quote = serverlog.Line{Text: serverlog.Entry{Line: line}.Full()}.Quote()
	}
	return sighting{at: int64(line.At), node: node, text: quote, logged: true}
}

// describeRepeats returns a suffix that says how often a log line occurs.
func describeRepeats(count int) string {
	if count < 2 {
		return ""
	}
	return " (" + text.Count(count, "time") + ")"
}

// addLinesNamingSubject adds the log entries that name both the subject's partition and its offset.
func (b *timelineBuilder) addLinesNamingSubject() {
	var numbers []string
	for _, offset := range b.subject.offsets {
		numbers = append(numbers, strconv.FormatInt(offset, 10))
	}
	if len(numbers) == 0 {
		return
	}
	for _, node := range slices.Sorted(maps.Keys(b.system.Logs)) {
		for e := range serverlog.Entries(b.system.Logs[node]) {
			hasOffset := slices.ContainsFunc(numbers, func(number string) bool { return namesOffset(e.Text, number) })
			if e.Timed && hasOffset && slices.Contains(b.partitionsIn(&e), b.subject.part) {
				b.add(step{sighting: logSighting(node, e.Line, e.Quote()), kind: StepLog})
			}
		}
	}
}
