package userlog

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// This file matches the sends of each message with its reads, in a merge join on the hash of the
// id. The two sides of the join are the producer logs (sent) and the consumer logs (read). A record
// is one parsed log row, and a group is a consumer group.

// maxLinesPerID bounds the lines of one side that have the same id.
const maxLinesPerID = 1_000_000

// cursor iterates over the records of a side, in the order of their id hashes.
type cursor struct {
	*side
	hasMore bool
	raw     []byte
	records []record
}

// loadHash decodes all records with the given hash into c.records.
func (c *cursor) loadHash(hash uint64) error {
	c.raw, c.records = c.raw[:0], c.records[:0]
	for ; c.hasMore && c.byID.Key.Hi == hash; c.hasMore = c.byID.Next() {
		from := len(c.raw)
		c.raw, c.records = append(c.raw, c.byID.Data...), append(c.records, record{})
		d := decoder(c.raw[from:])
		d.readRecord(c.side, &c.records[len(c.records)-1])
		if len(c.records) > maxLinesPerID {
			return fmt.Errorf("--%s: more than %d lines have the id %q (select a unique column with --columns id=NAME)",
				c.name, maxLinesPerID, c.records[0].id)
		}
		c.records[len(c.records)-1].decodeMatchFields(c.side, d)
	}
	return nil
}

// message is one sent message, merged from its attempts in the producer log.
type message struct {
	*record // its acknowledgement, or else its last attempt
	acked   bool
	// The message reached the broker between these positions in its producer's send order. See
	// record.position.
	minPos, maxPos int64
	retried        bool  // an earlier attempt may be the one that was stored
	sentAt         int64 // time of the earliest attempt, in ns; 0 if unknown
}

// matcher compares the sends and the reads of one id at a time.
type matcher struct {
	*checkPass
	messages []message
	copies   []*record
	missing  [][]int // by message: the groups that have not read it
	// Bit sets of the kinds and causes already reported for this id: overall, and for lastGroup.
	reported, reportedForGroup uint16
	lastGroup                  *group
	moreIgnored                bool  // checkPass.ignored has a current record
	unmatchedFailures          int64 // failed sends that may explain a read at an unknown offset
}

// match joins the two sides and checks every id.
func (c *checkPass) match() error {
	c.ignored.Sort()
	m := &matcher{checkPass: c, moreIgnored: c.ignored.Next()}
	for _, f := range c.sent.files {
		m.unmatchedFailures += f.failures * int64(boolToByte(c.matchByOffset))
	}
	sent, read := &cursor{side: c.sent, hasMore: c.sent.byID.Next()}, &cursor{side: c.read, hasMore: c.read.byID.Next()}
	for n, done := int64(1), 0; (sent.hasMore || read.hasMore) && !c.isCanceled(n); n++ {
		hash := sent.byID.Key.Hi
		if !sent.hasMore || read.hasMore && read.byID.Key.Hi < hash {
			hash = read.byID.Key.Hi
		}
		if err := cmp.Or(sent.loadHash(hash), read.loadHash(hash)); err != nil {
			return err
		}
		m.countIgnored(hash, len(sent.records) > 0, len(read.records) > 0)
		c.findConflicts(sent.records, read.records, hash)
		m.matchHashBucket(sent.records, read.records)
		if done += len(sent.records) + len(read.records); done >= progressInterval {
			c.Progress.Judged.Add(int64(done))
			done = 0
		}
	}
	m.countIgnored(math.MaxUint64, false, false)
	c.ignored.Close()
	c.sent.byID.Close()
	c.read.byID.Close()
	c.result.Understood = c.sent.describeInterpretation() + "; " + c.read.describeInterpretation()
	if m.sharedIDs > 0 {
		c.addNote("Values that were acknowledged more than once (%d) count as several messages. "+
			"Without offsets, only counts are compared, so the missing or reordered one cannot be identified.", m.sharedIDs)
	}
	if m.multiAckedIDs > 0 {
		c.addNote("IDs that were acknowledged more than once (%d) count as one message. "+
			"If they are distinct messages, use --columns value=%s.", m.multiAckedIDs, c.sent.first.idNames())
	}
	return nil
}

func (c *checkPass) errNoMatch() error {
	sent, read := c.sent.first, c.read.first
	remedy := "name the columns with --sent-columns id=NAME and --read-columns id=NAME"
	if haveOffsets(sent, read) && !c.matchByOffset {
		remedy += ", or match by position with " + addedFlags(c.Options, c.offsetReading().options)
	}
	remedy += "; if the columns are right, no sent message was read"
	return fmt.Errorf("the two logs have no ID in common: sent IDs look like %s, read IDs like %s "+
		"(%s; the consumer log has %s)", sent.exampleID(), read.exampleID(), remedy, read.columnNames())
}

// exampleID formats an id from the file's first rows, for use in a message to the user.
func (b *binding) exampleID() string {
	for _, row := range b.table.Sample[len(b.table.Sample)/2:] {
		if i := b.id[0].Index; i < len(row) && row[i] != "" {
			return fmt.Sprintf("%.60q (column %s)", row[i], b.id[0].Name)
		}
	}
	return "nothing"
}

// matchHashBucket splits the records with one hash by id and topic, and matches each subset.
func (m *matcher) matchHashBucket(sent, read []record) {
	if len(sent) == 1 && len(read) == 1 && bytes.Equal(sent[0].id, read[0].id) &&
		(!m.matchByTopic || sent[0].origin.topic == read[0].origin.topic) {
		m.matchID(sent, read) // the common case
		return
	}
	noTopic := func(r record) bool { return r.origin.topic == "" }
	byTopic := m.matchByTopic && !slices.ContainsFunc(sent, noTopic) && !slices.ContainsFunc(read, noTopic)
	compare := func(a, b record) int {
		if d := bytes.Compare(a.id, b.id); d != 0 || !byTopic {
			return d
		}
		return strings.Compare(a.origin.topic, b.origin.topic)
	}
	slices.SortStableFunc(sent, compare)
	slices.SortStableFunc(read, func(a, b record) int { return cmp.Or(compare(a, b), a.origin.group.index-b.origin.group.index) })
	for len(sent)+len(read) > 0 {
		var next record
		if len(read) == 0 || len(sent) > 0 && compare(sent[0], read[0]) < 0 {
			next = sent[0]
		} else {
			next = read[0]
		}
		differs := func(r record) bool { return compare(r, next) != 0 }
		s, r := countUntil(sent, differs), countUntil(read, differs)
		m.matchID(sent[:s], read[:r])
		sent, read = sent[s:], read[r:]
	}
}

// countUntil returns the number of records before the first one for which differs is true.
func countUntil(records []record, differs func(record) bool) int {
	if i := slices.IndexFunc(records, differs); i >= 0 {
		return i
	}
	return len(records)
}

// matchID checks the records of one id. read must be sorted by consumer group.
func (m *matcher) matchID(sent, read []record) {
	m.reported, m.missing = 0, m.missing[:0]
	repeatsBefore := m.sharedIDs + m.multiAckedIDs
	maybeStored := m.mergeAttempts(sent)
	if len(sent) > 0 && len(read) > 0 {
		m.matches++
		m.repeatedMatches += m.sharedIDs + m.multiAckedIDs - repeatsBefore
		markMatched(sent)
		markMatched(read)
	} else if len(sent) == 0 {
		read = m.dropUnsent(read)
	}
	anyRead := len(read) > 0
	switch {
	case len(sent) > 0:
		countOutcomes(sent, anyRead)
	case !anyRead:
		return
	case read[0].hasSubstituteID:
		m.unsentSubstitutes++
		return
	case m.unmatchedFailures > 0:
		m.unmatchedFailures--
		return
	}
	for _, g := range m.groups {
		n := countUntil(read, func(r record) bool { return r.origin.group != g })
		if n > 0 || len(sent) > 0 && m.isSubscribed(g, sent[0].origin.topic) {
			m.matchGroup(g, read[:n], maybeStored)
		}
		read = read[n:]
	}
	for i := range m.messages {
		switch msg := &m.messages[i]; {
		case !msg.acked && anyRead:
			m.addFinding(finding{kind: Recovered, primary: true}, msg.record, nil)
		case !msg.acked:
			m.addFinding(finding{kind: InDoubt, primary: true}, msg.record, nil)
		case i < len(m.missing) && len(m.missing[i]) > 0:
			m.queueUnread(msg, m.missing[i], anyRead && len(m.messages) == 1)
		}
	}
}

func markMatched(records []record) {
	for i := range records {
		records[i].origin.file.matched = true
	}
}

// isSubscribed reports whether a group is expected to read a topic. If no group reads the topic,
// every group is expected to.
func (c *checkPass) isSubscribed(g *group, topic string) bool {
	return len(c.groups) == 1 || !c.matchByTopic || topic == "" || g.topics[topic] || g.topics[""] || !c.consumed[topic]
}

// mergeAttempts builds m.messages from the sends of one id. All attempts count as one message,
// unless several messages may share the id. In that case, it returns the number of failed sends,
// each of which may have been stored too.
func (m *matcher) mergeAttempts(sent []record) (maybeStored int) {
	m.messages = m.messages[:0]
	if len(sent) == 0 {
		return 0
	}
	merged := message{record: &sent[len(sent)-1], minPos: math.MaxInt64, maxPos: noPosition}
	for i := range sent {
		if r := &sent[i]; r.isAcked() {
			m.messages = append(m.messages, message{
				record: r, acked: true, minPos: r.position(), maxPos: r.position(), sentAt: r.time,
			})
			merged.record, merged.acked = r, true
		} else if r.status == failed {
			maybeStored++
		}
	}
	distinctMessages := len(m.messages) > 1 &&
		(merged.origin.file.idMayRepeat || slices.ContainsFunc(m.messages, func(msg message) bool {
			return msg.hasSubstituteID ||
				msg.origin.file != merged.origin.file && msg.offset != merged.offset && min(msg.offset, merged.offset) != noOffset
		}))
	if len(m.messages) > 1 {
		m.reusedOffsets += int64(boolToByte(m.matchByOffset && differentSends(m.messages)))
		// A line that was logged twice has the same offset.
		slices.SortStableFunc(m.messages, func(a, b message) int { return compareOffsets(a.record, b.record) })
		m.messages = slices.CompactFunc(m.messages, func(a, b message) bool { return sameOffset(a.record, b.record) })
	}
	if len(m.messages) > 1 && distinctMessages {
		m.sharedIDs++
	} else {
		if len(m.messages) > 1 {
			m.multiAckedIDs++
			m.repeatsApart = m.repeatsApart || !areConsecutive(sent)
		}
		merged.setPositionRange(sent, maybeStored > 0 || len(m.messages) > 1)
		m.messages, maybeStored = append(m.messages[:0], merged), 0
	}
	for i := range m.messages {
		m.result.Sent++
		if m.messages[i].acked {
			m.result.Acknowledged++
			m.messages[i].origin.ackedWithOffset += int64(boolToByte(m.messages[i].offset != noOffset))
		}
		if bin := m.timelineBin(m.messages[i].record); bin >= 0 {
			m.result.Timeline.Sent[bin]++
		}
	}
	return maybeStored
}

// areConsecutive reports whether the records are adjacent rows of one file.
func areConsecutive(records []record) bool {
	first, last := records[0].row, records[0].row
	for i := range records {
		if records[i].origin.file != records[0].origin.file {
			return false
		}
		first, last = min(first, records[i].row), max(last, records[i].row)
	}
	return last-first < int64(len(records))
}

// setPositionRange derives minPos, maxPos and sentAt from the message's attempts.
func (msg *message) setPositionRange(attempts []record, retried bool) {
	msg.retried, msg.sentAt = retried, msg.time
	for i := range attempts {
		msg.sentAt = min(msg.sentAt, attempts[i].time)
	}
	for i := range attempts {
		switch differs := attempts[i].origin.producer != msg.origin.producer; {
		case differs && retried:
			msg.minPos, msg.maxPos = noPosition, math.MaxInt64
			return
		case differs: // one send, whose request and response were logged in different files
			continue
		}
		p := attempts[i].position()
		msg.minPos, msg.maxPos = min(msg.minPos, p), max(msg.maxPos, p)
	}
	switch {
	case !msg.acked || msg.minPos == noPosition:
		msg.maxPos = math.MaxInt64 // it may arrive at any later time
	case !retried:
		msg.maxPos = msg.minPos
	}
}

// compareOffsets orders records by offset, then by partition. Records without an offset compare as
// equal.
func compareOffsets(a, b *record) int {
	if a.offset == noOffset && b.offset == noOffset {
		return 0
	}
	return cmp.Or(cmp.Compare(a.offset, b.offset), strings.Compare(a.origin.partition, b.origin.partition))
}

// sameOffset reports whether two records have the same known offset in the same partition. Between
// a send and a read, an unknown partition matches any.
func sameOffset(a, b *record) bool {
	return a.offset != noOffset && a.offset == b.offset && (a.origin.topicPartition == b.origin.topicPartition ||
		a.origin.file.side != b.origin.file.side &&
			(a.origin.partition == b.origin.partition || a.origin.partition == "" || b.origin.partition == ""))
}

// matchGroup checks one consumer group's reads of the current id.
func (m *matcher) matchGroup(g *group, read []record, maybeStored int) {
	if len(m.messages) == 0 {
		m.reportOnce(g, Unexpected, "", &read[0])
		return
	}
	if len(read) > 0 {
		read = m.collapseSteps(read)
	}
	// After reportDuplicates, copies has one read for each stored copy that the group received.
	m.copies = m.copies[:0]
	for i := range read {
		m.copies = append(m.copies, &read[i])
	}
	if len(read) > 1 {
		m.reportDuplicates(g, maybeStored)
	}
	if len(m.messages) > 1 {
		m.matchRepeatedID(g)
		return
	}
	msg := &m.messages[0]
	if len(read) == 0 {
		m.markMissing(0, g)
		return
	}
	first, multipleConsumers := &read[0], false
	for i := range read[1:] {
		r := &read[i+1]
		multipleConsumers = multipleConsumers || r.origin.file != first.origin.file || r.origin.client != first.origin.client
		if r.position() < first.position() {
			first = r
		}
	}
	m.advanceFrontier(g, msg, first)
	if !multipleConsumers && !first.isRetry() { // otherwise it is unknown which consumer read it first
		m.queueOrderCheck(msg, first)
	}
}

// reportDuplicates reports a group's redeliveries and surplus stored copies. It leaves one read per
// offset in m.copies.
func (m *matcher) reportDuplicates(g *group, maybeStored int) {
	slices.SortStableFunc(m.copies, compareOffsets)
	kept := m.copies[:1]
	for _, r := range m.copies[1:] {
		if last := kept[len(kept)-1]; last.isRetry() && !r.isRetry() {
			m.reportOnce(g, Duplicate, ByConsumer, last)
			kept[len(kept)-1] = r
		} else if sameOffset(r, last) || r.isRetry() {
			m.reportOnce(g, Duplicate, ByConsumer, r)
		} else {
			kept = append(kept, r)
		}
	}
	m.copies = kept
	if len(kept) > len(m.messages)+maybeStored {
		var cause Cause
		if kept[0].offset != noOffset {
			cause = ByProducer
		}
		m.reportOnce(g, Duplicate, cause, kept[len(kept)-1])
	}
}

// matchRepeatedID matches reads with several messages that share an id, by offset if possible and
// otherwise by count. When matching by count, the earliest messages count as read, so that an
// unread tail of the log is not reported as lost.
func (m *matcher) matchRepeatedID(g *group) {
	var unmatched []int
	copies, matchedByOffset := m.copies, false
	// Copies are counted for each partition, if both sides name it.
	byPartition := m.messages[0].origin.partition != "" && len(copies) > 0 && copies[0].origin.partition != ""
	poolKey := func(r *record) string {
		if byPartition {
			return r.origin.partition
		}
		return ""
	}
	remaining := make(map[string][]*record)
	for _, r := range copies {
		remaining[poolKey(r)] = append(remaining[poolKey(r)], r)
	}
	for i := range m.messages {
		msg := &m.messages[i]
		for len(copies) > 0 && copies[0].offset < msg.offset {
			copies = copies[1:]
		}
		j := 0
		for msg.offset != noOffset && j < len(copies) && copies[j].offset == msg.offset && !sameOffset(copies[j], msg.record) {
			j++
		}
		if !m.offsetsShifted && j < len(copies) && sameOffset(copies[j], msg.record) && len(remaining[poolKey(copies[j])]) > 0 {
			m.advanceFrontier(g, msg, copies[j])
			matchedByOffset, remaining[poolKey(copies[j])] = true, remaining[poolKey(copies[j])][1:]
		} else {
			unmatched = append(unmatched, i)
		}
	}
	slices.SortStableFunc(unmatched, func(a, b int) int { return cmp.Compare(m.messages[a].minPos, m.messages[b].minPos) })
	for _, i := range unmatched {
		msg := &m.messages[i]
		if rest := remaining[poolKey(msg.record)]; len(rest) > 0 && (!matchedByOffset || msg.offset == noOffset) {
			m.advanceFrontier(g, msg, rest[0])
			remaining[poolKey(msg.record)] = rest[1:]
		} else {
			m.markMissing(i, g)
		}
	}
}

// markMissing records that group g has not read m.messages[i].
func (m *matcher) markMissing(i int, g *group) {
	for len(m.missing) <= i {
		m.missing = append(m.missing, nil)
	}
	m.missing[i] = append(m.missing[i], g.index)
}

// reportOnce adds a finding for the read r, at most once per id, group and cause.
func (m *matcher) reportOnce(g *group, kind Kind, cause Cause, r *record) {
	f := finding{kind: kind, cause: cause, group: g}
	byKind, byCause := uint16(1)<<slices.Index(kinds[:], kind), uint16(1)<<(8+slices.Index(causes[:], cause))
	if m.lastGroup != g || m.reported == 0 {
		m.lastGroup, m.reportedForGroup = g, 0
	}
	if m.reportedForGroup&byCause != 0 {
		return
	}
	f.primary, f.primaryOfCause, f.repeatInGroup = m.reported&byKind == 0, m.reported&byCause == 0, m.reportedForGroup&byKind != 0
	m.reported, m.reportedForGroup = m.reported|byKind|byCause, m.reportedForGroup|byKind|byCause
	var sent *record
	if len(m.messages) > 0 {
		sent = m.messages[0].record
	}
	m.addFinding(f, r, sent)
}
