package userlog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file derives the facts that depend on all rows of a file, or of both sides: the producer
// logs (sent) and the consumer logs (read). An origin is the set of a file's rows with the same
// topic, partition, consumer group and client.

// group is a consumer group. If the logs name no groups, all reads belong to one unnamed group.
type group struct {
	Group
	index     int
	topics    map[string]bool // the topics that it has read from
	frontiers []*frontier
}

// summarizeInput runs after all files have been read. It identifies producers, partitions and
// consumer groups, and determines each file's row order.
func (c *checkPass) summarizeInput() error {
	if c.sent.rows == 0 {
		return layoutError{fmt.Errorf("--sent %s: no line has an id", strings.Join(c.Sent, " "))}
	}
	c.alignQueues()
	type producerKey struct {
		file   *file
		client string
	}
	partitionIDs := make(map[topicPartition]int)
	producers, topics := make(map[producerKey]int), make(map[string]bool)
	for _, o := range c.sent.origins {
		key := producerKey{o.file, o.client}
		producers[key] = cmp.Or(producers[key], len(producers)+1)
		partitionIDs[o.topicPartition] = cmp.Or(partitionIDs[o.topicPartition], len(partitionIDs)+1)
		o.producer, o.partitionID, topics[o.topic] = producers[key], partitionIDs[o.topicPartition], true
	}
	groups, hasTopics := make(map[string]*group), false
	for _, o := range c.read.origins {
		g := groups[o.groupName]
		if g == nil {
			g = c.addGroup(o.groupName)
			groups[o.groupName] = g
		}
		o.group, g.topics[o.topic] = g, true
		c.consumed[o.topic] = true
		g.Read += o.rows[received]
		c.matchByTopic, hasTopics = c.matchByTopic || o.topic != "" && topics[o.topic], hasTopics || o.topic != ""
	}
	if len(groups) == 0 {
		c.addGroup("")
	}
	if len(groups) > maxGroups {
		return fmt.Errorf("more than %d consumer groups (if the column means something else, use --columns group=)", maxGroups)
	}
	delete(topics, "")
	if hasTopics && len(topics) > 0 && !c.matchByTopic {
		c.addNote("The producer and consumer logs name different topics, so messages are matched by ID only.")
	}
	for _, o := range slices.Concat(c.sent.origins, c.read.origins) {
		o.order, o.singlePartition = o.file.detectRowOrder(), o.partition != "" || !o.multiBroker && o.isOnePartition()
	}
	// A rotated file may have only attempts.
	explicit := make(map[string]bool)
	for _, f := range c.sent.files {
		explicit[f.table.Format] = explicit[f.table.Format] || f.statusCounts[acked] > f.assumedAcks
	}
	for _, f := range c.sent.files {
		f.explicitAcks = explicit[f.table.Format] && (len(f.classifiers) > 0 || f.byRole[roleOffset] != nil)
	}
	c.result.Read = c.read.rows
	c.initTimeline()
	return nil
}

// isOnePartition reports whether the offsets are dense and monotonic enough to belong to one
// partition.
func (o *origin) isOnePartition() bool {
	span := o.maxOffset - o.minOffset + 1
	return 4*span >= 3*o.offsetCount && span <= 2*o.offsetCount && 5*o.file.offsetTrend.down <= o.file.offsetTrend.up
}

const maxGroups = 1000

func (c *checkPass) addGroup(name string) *group {
	g := &group{Group: Group{Name: name, Counts: make(map[Kind]int64)}, index: len(c.groups), topics: make(map[string]bool)}
	for _, k := range kinds {
		g.Counts[k] = 0
	}
	c.groups = append(c.groups, g)
	return g
}

// detectRowOrder determines the chronological order of the rows. That is usually line order, but an
// export may be newest first, or unordered.
func (f *file) detectRowOrder() rowOrder {
	const minSteps = 5 // fewer steps are inconclusive
	times, offsets := f.timeTrend, f.offsetTrend
	switch {
	case times.down > 9*times.up && times.down > 1, times == trend{} && offsets.down > 9*offsets.up && offsets.down >= minSteps:
		return byLineReversed
	case offsets.up > 0 && offsets.down == 0:
	case times.down > 0 && (f.side.isSent() || containsName(readTimeNames, f.byRole[roleTime].Label)): // otherwise a read may carry the producer's timestamp
		return byTime
	case f.side.isSent() && times == trend{} && offsets.down >= minSteps && 9*offsets.down > offsets.up:
		return byOffset
	case !f.side.isSent() && f.offsetDrops >= minSteps && 4*f.offsetDrops > offsets.up && f.byRole[rolePartition] != nil:
		return unordered
	}
	return byLine
}

// isAcked reports whether r counts as an acknowledged send.
func (r *record) isAcked() bool {
	return r.status == acked || r.status == logged && !r.origin.file.explicitAcks
}

// describeInterpretation summarizes how the side's files were interpreted, and adds notes about
// skipped lines.
func (s *side) describeInterpretation() string {
	var texts []string
	names := make(map[string][]string)
	for _, f := range s.files {
		text := "empty"
		if f.rows > 0 {
			text = f.String()
		} else if f.noID.count+f.table.Skipped > 0 {
			text = "no line reports a message"
		}
		if s.isSent() && f.rows > 0 {
			text += f.describeStatuses(!f.explicitAcks)
		}
		text += map[rowOrder]string{
			byLineReversed: "; newest line first",
			byTime:         "; sorted by time",
			byOffset:       "; sorted by offset",
			unordered:      "; unordered, so ordering is not checked",
		}[f.detectRowOrder()]
		if names[text] = append(names[text], f.name()); len(names[text]) == 1 {
			texts = append(texts, text)
		}
		if f.counterpart == nil || s.isSent() {
			f.noteLines(lineCounter{f.table.Skipped, f.table.FirstSkipped}, "skipped as incomplete or malformed")
		}
		for _, t := range f.classifiers {
			if t.unknownValue != "" {
				s.pass.addNote("%s: the unknown %s %q counts as not acknowledged. "+
					"If it means success, list all success values with --acked.", f.name(), t.Name, t.unknownValue)
			}
		}
		f.noteLines(f.noID, "skipped as unrelated to a message")
		f.noteLines(f.noTime, "missing a valid timestamp")
	}
	for i, text := range texts {
		name := names[text][0]
		if n := len(names[text]); n > 1 {
			name += fmt.Sprintf(" and %d more", n-1)
		}
		texts[i] = fmt.Sprintf("%s (%s)", name, text)
	}
	return s.name + ": " + strings.Join(texts, ", ")
}

func (f *file) noteLines(lines lineCounter, problem string) {
	if lines.count == 1 {
		f.side.pass.addNote("%s: line %d is %s.", f.name(), lines.firstLine, problem)
	} else if lines.count > 1 {
		f.side.pass.addNote("%s: %d lines %s, the first at line %d.", f.name(), lines.count, problem, lines.firstLine)
	}
}

// initTimeline determines the span of the timeline and the display time zone, which defaults to the
// zone of the logs.
func (c *checkPass) initTimeline() {
	var from, to int64
	for _, f := range c.sent.files {
		if f.minTime != 0 {
			from, to = min(cmp.Or(from, f.minTime), f.minTime), max(to, f.maxTime)
		}
	}
	zoned := false
	for _, f := range slices.Backward(slices.Concat(c.sent.files, c.read.files)) {
		if f.minTime != 0 {
			c.timeParser.SawZoneless, zoned = c.timeParser.SawZoneless ||
				f.timeParser.SawZoneless, zoned || !f.timeParser.SawZoneless
			c.timeParser.FirstZone, c.timeParser.DefaultDate = f.timeParser.FirstZone, time.Unix(0, f.minTime)
		}
	}
	c.timeParser.FirstZone, c.zoned = cmp.Or(c.timeParser.Zone, c.timeParser.FirstZone, time.Local), zoned
	timeline := &c.result.Timeline
	if from < to {
		timeline.From, timeline.To = c.displayTime(from), c.displayTime(to)
		c.timelineStart, c.timelineSpan = from, float64(to-from+1)
	} else {
		timeline.Lines, c.timelineSpan = c.sent.rows, float64(c.sent.rows)
	}
}

// displayTime converts Unix ns to the display time zone. It returns the zero time for 0.
func (c *checkPass) displayTime(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).In(c.timeParser.FirstZone)
}

// timelineBin returns the index of r's timeline bin, or -1 if it has none.
func (c *checkPass) timelineBin(r *record) int {
	pos := r.time - c.timelineStart
	switch {
	case c.timelineStart == 0 && r.status != received:
		pos = r.origin.file.rowBase + r.row
	case c.timelineStart == 0 || r.time == 0:
		return -1
	}
	return int(min(max(float64(pos)/c.timelineSpan*timelineBins, 0), timelineBins-1))
}
