// This file finds the onset of a lost, divergent or duplicated message: the interval between the
// last good observation (a sighting) and the first bad one. The observations are client reads,
// scans (direct reads of one replica's log), and samples (periodic snapshots of each replica's log
// end offset).

package cause

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// readsOf returns all polls, final reads and scans of a partition, in order of completion.
func (an *analyzer) readsOf(part int32) []*recorded.Read {
	all, known := an.reads[part]
	if known {
		return all
	}
	for i := range an.run.Reads {
		if r := &an.run.Reads[i]; r.Part == part {
			all = append(all, r)
		}
	}
	interim := an.run.Part(part).Interim
	for i := range interim {
		all = append(all, &interim[i])
	}
	slices.SortFunc(all, func(a, b *recorded.Read) int { return cmp.Compare(a.Done, b.Done) })
	an.reads[part] = all
	return all
}

// messagesFrom returns a read's messages at or after an offset, and whether one is exactly at that
// offset.
func messagesFrom(r *recorded.Read, offset int64) (_ []histories.Message, found bool) {
	i, found := slices.BinarySearchFunc(r.Msgs, offset, func(m histories.Message, o int64) int {
		return cmp.Compare(m.Offset, o)
	})
	return r.Msgs[i:], found
}

func hasMessage(r *recorded.Read, m histories.Message) bool {
	rest, found := messagesFrom(r, m.Offset)
	return found && rest[0].Value == m.Value
}

func describeRead(r *recorded.Read) string {
	if r.F == histories.Scan {
		return "a scan of " + r.Node
	}
	return "a read from " + recorded.OrSystem(r.Node)
}

// finalValue returns the message value that the given final reads or scans have at an offset.
func (an *analyzer) finalValue(offset int64, chains ...recorded.Chain) (value int64, found bool) {
	for _, c := range chains {
		n := sort.Search(len(c.Reads), func(n int) bool { return an.run.Reads[c.Reads[n]].Next() > offset })
		if n == len(c.Reads) {
			continue
		}
		if rest, ok := messagesFrom(&an.run.Reads[c.Reads[n]], offset); ok {
			return rest[0].Value, true
		}
	}
	return 0, false
}

// missingOnset locates the absence of an anomaly's first message.
func (an *analyzer) missingOnset(a *checker.Anomaly) *onset {
	switch s := an.sendOf(a); {
	case s == nil:
	case len(a.Offsets) > 0 && (s.Offset == histories.Unset || a.Class == checker.RolledBackRead):
		return an.messageOnset(a, s, a.Offsets[0])
	case s.Offset != histories.Unset:
		return an.messageOnset(a, s, s.Offset)
	default: // some systems acknowledge without an offset
		for _, op := range an.witnessedOps(a) {
			i := slices.IndexFunc(op.Msgs, func(m histories.Message) bool { return m.Value == s.Value })
			if i >= 0 && op.F == histories.Poll {
				return an.messageOnset(a, s, op.Msgs[i].Offset)
			}
		}
	}
	return nil
}

// divergenceOnset locates the lowest offset at which two logs differ. The expected message there is
// the acknowledged one, even if only a minority has it. If none was acknowledged, it is the message
// in the final log.
func (an *analyzer) divergenceOnset(a *checker.Anomaly) *onset {
	p := an.run.Part(a.Part)
	if p == nil || len(a.Offsets) == 0 {
		return nil
	}
	offset, candidates := slices.Min(a.Offsets), a.Values
	if a.Class == checker.ReplicaDivergence {
		candidates = nil
		for _, c := range slices.Concat(p.Truth.Chains, p.Scans) {
			if value, found := an.finalValue(offset, c); found {
				candidates = append(candidates, value)
			}
		}
	}
	var expected *recorded.Send
	for _, value := range slices.Backward(candidates) {
		i := an.run.SendOf(value)
		if i >= 0 && (expected == nil || expected.Offset != offset || an.run.Sends[i].Offset == offset) {
			expected = &an.run.Sends[i]
		}
	}
	if expected == nil {
		return nil
	}
	if a.Class == checker.ReplicaDivergence && expected.Type != histories.OK && !an.run.InTruth(an.run.SendOf(expected.Value)) {
		return an.untruncatedOnset(expected, offset)
	}
	return an.messageOnset(a, expected, offset)
}

// untruncatedOnset locates an unacknowledged message that a replica never truncated.
func (an *analyzer) untruncatedOnset(s *recorded.Send, offset int64) *onset {
	for _, r := range slices.Backward(an.readsOf(s.Part)) {
		if hasMessage(r, histories.Message{Offset: offset, Value: s.Value}) {
			return &onset{part: s.Part, lastGood: sentSighting(s), firstBad: sightingf(r.Return, r.Node,
				"%s still had the unacknowledged message %d at offset %d", describeRead(r), s.Value, offset)}
		}
	}
	return nil
}

func sentSighting(s *recorded.Send) sighting {
	return sightingf(s.Call, s.Node, "message %d was sent to partition %d", s.Value, s.Part)
}

// ackSighting describes the acknowledgement of a message.
func ackSighting(s *recorded.Send) sighting {
	verb, place := "acknowledged", "in"
	if s.Type == histories.Weak {
		verb = "weakly acknowledged"
	}
	if s.Offset != histories.Unset {
		place = fmt.Sprintf("at offset %d of", s.Offset)
	}
	return sightingf(s.Return, s.Node, "%s %s message %d %s partition %d", recorded.OrSystem(s.Node), verb, s.Value, place, s.Part)
}

// messageSearch looks for the first replica without a message.
type messageSearch struct {
	*analyzer
	histories.Message
	send             *recorded.Send
	part             *recorded.Part
	readsWithMessage []*recorded.Read
	witnessReads     []int64 // reads that count even if their replica was repaired later
	firstSeenAt      int64   // when it was first acknowledged or read, in ns
	lastServedAt     int64   // when it was last acknowledged or served to a consumer, in ns
}

// messageOnset returns the first evidence that a replica lacks a message more than temporarily, or
// nil.
func (an *analyzer) messageOnset(a *checker.Anomaly, s *recorded.Send, offset int64) *onset {
	m := &messageSearch{
		analyzer:    an,
		Message:     histories.Message{Offset: offset, Value: s.Value},
		send:        s,
		part:        an.run.Part(s.Part),
		firstSeenAt: histories.Never,
	}
	if a.Class == checker.ReplicaDivergence || a.Class == checker.PollSkip {
		m.witnessReads = a.Witnesses
	}
	if s.Offset == offset {
		m.firstSeenAt, m.lastServedAt = s.Return, s.Return
	}
	for _, r := range an.readsOf(s.Part) {
		if !hasMessage(r, m.Message) {
			continue
		}
		m.readsWithMessage, m.firstSeenAt = append(m.readsWithMessage, r), min(m.firstSeenAt, r.Return)
		if r.F != histories.Scan {
			m.lastServedAt = max(m.lastServedAt, r.Call)
		}
	}
	o := m.rollbackOnset()
	o = earlierOnset(o, m.firstReadWithout(o != nil && !an.byRetention[a]))
	if o == nil || m.firstSeenAt == histories.Never {
		return nil
	}
	m.blameDeposedLeader(o)
	m.backdateToElection(o)
	o.part = s.Part
	m.setLastGood(o)
	written := sentSighting(s)
	if s.Offset != histories.Unset {
		written = ackSighting(s)
	}
	o.summary = fmt.Sprintf("at %s %s; %sat %s %s",
		wording.Seconds(written.at), written.text, an.writersCrashBefore(s, o.firstBad.at), wording.Seconds(o.firstBad.at), o.firstBad.text)
	if scan, _ := m.part.ScanOf(o.firstBad.node); scan.Complete && scan.End <= offset && an.run.InTruth(an.run.SendOf(s.Value)) {
		return earlierOnset(o, an.laggingOnset(s.Part, o.firstBad.node))
	}
	return o
}

// writersCrashBefore returns a clause with the first fault that stopped a node between its acknowledgement of
// a message and a time, or "".
func (an *analyzer) writersCrashBefore(s *recorded.Send, at int64) string {
	if s.Offset == histories.Unset || s.Return >= at {
		return ""
	}
	crash := an.run.Timeline.First(timeline.Between(s.Return, at), timeline.On(s.Node), timeline.With(histories.Crashes), startedSince(s))
	if crash == nil {
		return ""
	}
	began, what := wording.Seconds(crash.From), wording.Fault(crash, []string{s.Node})
	if crash.From < s.Return { // a fault is recorded shortly before it stops a node
		return fmt.Sprintf("%s (the fault began at %s); ", what, began)
	}
	return fmt.Sprintf("at %s %s; ", began, what)
}

// blameDeposedLeader handles a message that was acknowledged or served only after the log had
// continued without it. In that case, the node that acknowledged or served it is the divergent one.
func (m *messageSearch) blameDeposedLeader(o *onset) {
	before := o.firstBad
	conflicting := m.earlierAck(m.send)
	if conflicting != nil && m.send.Offset == m.Offset && (conflicting.Node == "" || conflicting.Node != m.send.Node) {
		before = sightingf(conflicting.Return, conflicting.Node, "%s acknowledged message %d at offset %d",
			recorded.OrSystem(conflicting.Node), conflicting.Value, m.Offset)
	}
	if takeover := m.takeoverBeforeAck(); takeover.seen() && before.at >= m.firstSeenAt {
		before = takeover
	}
	if before.at >= m.firstSeenAt || m.lastServedAt == 0 || m.run.InTruth(m.run.SendOf(m.Value)) {
		return
	}
	*o = onset{related: []sighting{before}}
	node, verb := m.send.Node, "acknowledged"
	if m.send.Offset != m.Offset || m.firstSeenAt < m.send.Return {
		node, verb = m.readsWithMessage[0].Node, "returned"
	}
	o.firstBad = sightingf(m.firstSeenAt, node, "%s %s message %d at offset %d, although at %s %s",
		recorded.OrSystem(node), verb, m.Value, m.Offset, wording.Seconds(before.at), before.text)
	if node == "" && len(m.readsWithMessage) > 0 {
		o.firstBad.node = m.readsWithMessage[0].Node
		o.firstBad.text += fmt.Sprintf(" (%s was the first replica seen with message %d)", o.firstBad.node, m.Value)
	}
}

// takeoverBeforeAck returns the start of the term that lost the message, if it preceded the
// acknowledgement.
func (m *messageSearch) takeoverBeforeAck() sighting {
	if m.send.Offset != m.Offset || m.run.InTruth(m.run.SendOf(m.Value)) {
		return sighting{}
	}
	end := m.rollbackOf(m.send)
	if end == nil {
		return sighting{}
	}
	term := m.successorTerm(m.send, end)
	if term == nil || term.FirstSeen >= m.firstSeenAt || !m.mayUseProof() {
		return sighting{}
	}
	return termStep(term.FirstSeen, term.Leader, "was the leader"+epochSuffix(term.Epoch)).sighting
}

// earlierAck returns the surviving message that was acknowledged at a send's offset before it, or nil.
func (an *analyzer) earlierAck(s *recorded.Send) *recorded.Send {
	value, found := an.finalValue(s.Offset, an.run.Part(s.Part).Truth.Chains...)
	if i := an.run.SendOf(value); found && i >= 0 && an.run.Sends[i].Offset == s.Offset && an.run.Sends[i].Return < s.Return {
		return &an.run.Sends[i]
	}
	return nil
}

// backdateToElection moves an onset back in time, using log end offsets that are only lower bounds.
// These prove nothing alone. But they date damage that is already proven, if the replica's log end
// fell below the message and stayed there while the replica was the leader.
func (m *messageSearch) backdateToElection(o *onset) {
	covered := m.lastSampleWith(o.firstBad)
	if !covered.seen() {
		return
	}
	var first sighting
	for _, s := range m.viewOf(m.part.ID).SamplesFrom(covered.at) {
		switch log := s.Log(covered.node); {
		case log == nil || s.Answered >= o.firstBad.at:
		case log.End > m.Offset:
			first = sighting{}
		case log.AtLeast && s.Leader == log.Node && !first.seen():
			first = sightingf(s.Answered, log.Node, "%s led and reported a log end of %d, without message %d",
				log.Node, log.End, m.Value)
		}
	}
	if first.seen() {
		*o = onset{firstBad: first}
	}
}

// rollbackOnset returns the first evidence that a leader continued the log from below the message.
func (m *messageSearch) rollbackOnset() (first *onset) {
	i, view := m.run.SendOf(m.Value), m.viewOf(m.part.ID)
	if m.send.Offset != m.Offset || m.run.InTruth(i) && !m.run.Moved(i) {
		return nil
	}
	if end := m.rollbackOf(m.send); end != nil {
		first = &onset{firstBad: sightingf(end.To, end.Leader, "%s led without message %d, from offset %d",
			end.Leader, m.Value, end.Offset)}
	}
	for _, j := range m.part.Sends {
		if other := &m.run.Sends[j]; j != i && other.Offset == m.Offset && other.Return >= m.lastServedAt {
			node := view.WithAckingNode(other).Node
			return earlierOnset(first, &onset{firstBad: sightingf(other.Return, node,
				"%s acknowledged another message (%d) at offset %d", recorded.OrSystem(node), other.Value, m.Offset)})
		}
	}
	return first
}

// firstReadWithout returns the onset for the first read that lacks the message, or nil. It ignores
// the temporary states of a correct replica: a short log, or an uncommitted tail that is truncated
// later. With rolledBack, it also ignores a log start offset past the message, because retention
// may have removed the message before a new leader restarted from a lower offset.
func (m *messageSearch) firstReadWithout(rolledBack bool) *onset {
	lastHeld := make(map[string]int64) // by node: the index of its last read with the message
	for _, r := range m.readsWithMessage {
		lastHeld[r.Node] = r.Done
	}
	for _, r := range m.readsOf(m.part.ID) {
		if r.Return < m.send.Call || r.From > m.Offset || r.ReadCommitted && m.send.Txn != 0 || hasMessage(r, m.Message) {
			continue
		}
		proves := slices.Contains(m.witnessReads, r.Done)
		if r.Done < lastHeld[r.Node] && !proves || rolledBack && r.Start > m.Offset {
			continue
		}
		var phrase string
		switch rest, occupied := messagesFrom(r, m.Offset); {
		case occupied && (proves || m.isPermanentReplacement(r, rest[0].Value)):
			return m.replacementOnset(r, rest)
		case occupied, r.Call < m.firstSeenAt && r.Invoke < m.run.LoadOver:
			continue
		case len(rest) > 0:
			phrase = fmt.Sprintf("skipped offset %d and continued at offset %d", m.Offset, rest[0].Offset)
		case r.Start > m.Offset:
			phrase = fmt.Sprintf("found that the log starts at offset %d", r.Start)
		case r.HW >= 0 && r.HW <= m.Offset && m.isFinal(r):
			phrase = fmt.Sprintf("found that the log ends at offset %d", r.HW)
		default:
			continue
		}
		return &onset{firstBad: sighting{at: r.Return, node: r.Node, text: describeRead(r) + " " + phrase}}
	}
	return nil
}

func (m *messageSearch) isFinal(r *recorded.Read) bool {
	return r.F == histories.Final || r.F == histories.Scan && r.Invoke >= m.run.Scanned
}

// isPermanentReplacement reports whether another message at the offset is more than a part of an
// uncommitted tail.
func (m *messageSearch) isPermanentReplacement(r *recorded.Read, other int64) bool {
	scan, _ := m.part.ScanOf(r.Node)
	for _, c := range append([]recorded.Chain{scan}, m.part.Truth.Chains...) {
		if value, found := m.finalValue(m.Offset, c); found && value == other {
			return true
		}
	}
	if r.F != histories.Scan {
		return r.Call > m.lastServedAt
	}
	// A replica truncates its tail before it fetches anything newer.
	last := r.Msgs[len(r.Msgs)-1]
	i := m.run.SendOf(last.Value)
	return i >= 0 && m.run.Sends[i].Offset == last.Offset && m.run.Sends[i].Call > m.firstSeenAt && m.run.InTruth(i)
}

// replacementOnset describes a read that has other messages from the offset on.
func (m *messageSearch) replacementOnset(r *recorded.Read, others []histories.Message) *onset {
	found := fmt.Sprintf("another message (%d)", others[0].Value)
	if histories.IsCorrupt(others[0].Value) {
		found = m.run.Op(r.Done).DescribeCorrupt(m.Offset)
	}
	o := &onset{firstBad: sightingf(r.Return, r.Node, "%s returned %s at offset %d", describeRead(r), found, m.Offset)}
	var unacked []*recorded.Send
	for _, other := range others {
		i := m.run.SendOf(other.Value)
		if i < 0 || m.run.Sends[i].Type == histories.OK || m.run.Sends[i].Type == histories.Weak {
			break
		}
		unacked = append(unacked, &m.run.Sends[i])
	}
	if len(unacked) == 0 {
		return o
	}
	first, last := unacked[0], unacked[len(unacked)-1]
	o.firstBad.text = fmt.Sprintf("%s returned %s from offset %d instead, sent %s",
		describeRead(r), text.Count(len(unacked), "unacknowledged message"), m.Offset, wording.Interval(first.Call, last.Call))
	o.related = []sighting{sightingf(first.Call, first.Node, "message %d was sent, and never acknowledged", first.Value)}
	o.activeFault = m.run.Timeline.Last(timeline.At(first.Call), timeline.On(r.Node),
		timeline.With(histories.CutsNetwork|histories.Freezes))
	if o.activeFault != nil {
		o.firstBad.text += " while " + wording.Fault(o.activeFault, []string{r.Node})
	}
	return o
}

// setLastGood finds the last evidence that the affected replica had the message. Later evidence
// from another replica does not narrow the interval, so it is only listed as related.
func (m *messageSearch) setLastGood(o *onset) {
	node, onNode := o.firstBad.node, m.lastSampleWith(o.firstBad)
	var elsewhere sighting
	for _, r := range m.readsWithMessage {
		held := sightingf(r.Call, r.Node, "%s returned %s at offset %d of partition %d",
			describeRead(r), recorded.DescribeValue("message", m.Value), m.Offset, m.part.ID)
		held.answered = r.Return
		switch {
		case r.Return >= o.firstBad.at:
		case r.Node != node:
			elsewhere = held
		case held.at > onNode.at:
			onNode = held
		}
	}
	o.lastGood = cmp.Or(onNode, sentSighting(m.send))
	if elsewhere.at > o.lastGood.at {
		o.related = append(o.related, elsewhere)
	}
}

// lastSampleWith returns the last sample before the affected replica's log shrank to below the
// message. A log that did not shrink may have had another message at the offset all along.
func (m *messageSearch) lastSampleWith(damaged sighting) sighting {
	var covered sighting
	for _, o := range m.viewOf(m.part.ID).SamplesFrom(m.firstSeenAt) {
		switch log := o.Log(damaged.node); {
		case o.Answered > damaged.at:
			return sighting{}
		case log == nil:
		case log.End > m.Offset:
			covered = sightingf(o.Asked, log.Node, "%s's log of partition %d reached offset %d, past message %d at offset %d",
				log.Node, m.part.ID, log.End, m.Value, m.Offset)
		case covered.seen():
			return covered
		}
	}
	return sighting{}
}

// duplicateOnset locates the first response that placed a message at a second offset.
func (an *analyzer) duplicateOnset(a *checker.Anomaly) *onset {
	s := an.sendOf(a)
	if s == nil || len(a.Values) > 1 {
		return nil
	}
	var copies []sighting
	for _, offset := range a.Offsets {
		var first sighting
		reads := an.readsOf(s.Part)
		if i := slices.IndexFunc(reads, func(r *recorded.Read) bool { return hasMessage(r, histories.Message{Offset: offset, Value: s.Value}) }); i >= 0 {
			first = sightingf(reads[i].Return, reads[i].Node, "%s returned message %d at offset %d",
				describeRead(reads[i]), s.Value, offset)
		}
		acked := sightingf(s.Return, s.Node, "%s acknowledged message %d at offset %d",
			recorded.OrSystem(s.Node), s.Value, offset)
		if s.Offset == offset && acked.precedes(first) {
			first = acked
		}
		if first.seen() {
			copies = append(copies, first)
		}
	}
	if len(copies) < 2 {
		return nil
	}
	slices.SortStableFunc(copies, compareByTime)
	copies[1].text += " as well"
	sent := sightingf(s.Call, "", "message %d was first sent to partition %d", s.Value, s.Part)
	o := &onset{part: s.Part, lastGood: sent, firstBad: copies[1], related: copies[:1]}
	// A replica whose log is shifted has the message only once, and others at the acknowledged offset.
	if shifted := an.missingOnset(a); shifted != nil && shifted.firstBad.node == o.firstBad.node &&
		shifted.firstBad.at <= o.firstBad.at {
		o.related = slices.Concat(o.related, shifted.related, []sighting{shifted.firstBad})
	}
	return o
}
