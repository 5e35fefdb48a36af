// This file finds the onset of a lost, divergent or duplicated message: the interval between the
// last good observation (a sighting) and the first bad one. The observations are client reads,
// scans (direct reads of one replica's log), and samples (periodic snapshots of each replica's log
// end offset).

package onset

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// missingOnset locates the absence of an anomaly's first message.
func (f *Finder) missingOnset(a *checker.Anomaly) *Onset {
	switch s := f.SendOf(a); {
	case s == nil:
	case len(a.Offsets) > 0 && (s.Offset == histories.Unset || a.Class == checker.RolledBackRead):
		return f.messageOnset(a, s, a.Offsets[0])
	case s.Offset != histories.Unset:
		return f.messageOnset(a, s, s.Offset)
	default: // some systems acknowledge without an offset
		for _, op := range f.WitnessedOps(a) {
			i := slices.IndexFunc(op.Msgs, func(m histories.Message) bool { return m.Value == s.Value })
			if i >= 0 && op.F == histories.Poll {
				return f.messageOnset(a, s, op.Msgs[i].Offset)
			}
		}
	}
	return nil
}

// divergenceOnset locates the lowest offset at which two logs differ. The expected message there is
// the acknowledged one, even if only a minority has it. If none was acknowledged, it is the message
// in the final log.
func (f *Finder) divergenceOnset(a *checker.Anomaly) *Onset {
	p := f.Run.Part(a.Part)
	if p == nil || len(a.Offsets) == 0 {
		return nil
	}
	offset, candidates := slices.Min(a.Offsets), a.Values
	if a.Class == checker.ReplicaDivergence {
		candidates = nil
		for _, c := range slices.Concat(p.FinalLog.Chains, p.Scans) {
			if value, found := f.FinalValue(offset, c); found {
				candidates = append(candidates, value)
			}
		}
	}
	var expected *recorded.Send
	for _, value := range slices.Backward(candidates) {
		i := f.Run.SendOf(value)
		if i >= 0 && (expected == nil || expected.Offset != offset || f.Run.Sends[i].Offset == offset) {
			expected = &f.Run.Sends[i]
		}
	}
	if expected == nil {
		return nil
	}
	if a.Class == checker.ReplicaDivergence && expected.Type != histories.OK && !f.Run.InFinalLog(f.Run.SendOf(expected.Value)) {
		return f.untruncatedOnset(expected, offset)
	}
	return f.messageOnset(a, expected, offset)
}

// untruncatedOnset locates an unacknowledged message that a replica never truncated.
func (f *Finder) untruncatedOnset(s *recorded.Send, offset int64) *Onset {
	reads := f.ReadsWith(s.Part, histories.Message{Offset: offset, Value: s.Value})
	if len(reads) == 0 {
		return nil
	}
	last := reads[len(reads)-1]
	return &Onset{Part: s.Part, LastGood: sentSighting(s), FirstBad: Sightingf(last.Return, last.Node,
		"%s still had the unacknowledged message %d at offset %d", wording.Read(last), s.Value, offset)}
}

func sentSighting(s *recorded.Send) Sighting {
	return Sightingf(s.Call, s.Node, "message %d was sent to partition %d", s.Value, s.Part)
}

// OutcomeSighting returns the end of a send, or its request if it has none.
func OutcomeSighting(s *recorded.Send) Sighting {
	if s.Done == histories.Unset {
		return Sighting{At: s.Call, Node: s.Node, Text: wording.Send(s)}
	}
	return Sighting{At: s.Return, Node: s.Node, Text: wording.Send(s)}
}

// messageSearch looks for the first replica without a message.
type messageSearch struct {
	*Finder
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
func (f *Finder) messageOnset(a *checker.Anomaly, s *recorded.Send, offset int64) *Onset {
	m := &messageSearch{
		Finder:      f,
		Message:     histories.Message{Offset: offset, Value: s.Value},
		send:        s,
		part:        f.Run.Part(s.Part),
		firstSeenAt: histories.Never,
	}
	if a.Class == checker.ReplicaDivergence || a.Class == checker.PollSkip {
		m.witnessReads = a.Witnesses
	}
	if s.Offset == offset {
		m.firstSeenAt, m.lastServedAt = s.Return, s.Return
	}
	m.readsWithMessage = f.ReadsWith(s.Part, m.Message)
	for _, r := range m.readsWithMessage {
		m.firstSeenAt = min(m.firstSeenAt, r.Return)
		if r.F != histories.Scan {
			m.lastServedAt = max(m.lastServedAt, r.Call)
		}
	}
	o := m.rollbackOnset()
	o = Earlier(o, m.firstReadWithout(o != nil && !f.ByRetention[a]))
	if o == nil || m.firstSeenAt == histories.Never {
		return nil
	}
	m.blameDeposedLeader(o)
	m.backdateToElection(o)
	o.Part = s.Part
	m.setLastGood(o)
	written := sentSighting(s)
	if s.Offset != histories.Unset {
		written = OutcomeSighting(s)
	}
	o.Summary = fmt.Sprintf("at %s %s; %sat %s %s",
		wording.Seconds(written.At), written.Text, f.writersCrashBefore(s, o.FirstBad.At), wording.Seconds(o.FirstBad.At), o.FirstBad.Text)
	if scan, _ := m.part.ScanOf(o.FirstBad.Node); scan.Complete && scan.End <= offset && f.Run.InFinalLog(f.Run.SendOf(s.Value)) {
		return Earlier(o, f.laggingOnset(s.Part, o.FirstBad.Node))
	}
	return o
}

// writersCrashBefore returns a clause with the first fault that stopped a node between its acknowledgement of
// a message and a time, or "".
func (f *Finder) writersCrashBefore(s *recorded.Send, at int64) string {
	if s.Offset == histories.Unset || s.Return >= at {
		return ""
	}
	crash := f.Run.Timeline.First(timeline.Between(s.Return, at), timeline.On(s.Node), timeline.With(histories.Crashes), records.StartedSince(s))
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
func (m *messageSearch) blameDeposedLeader(o *Onset) {
	before := o.FirstBad
	conflicting := m.EarlierAck(m.send)
	if conflicting != nil && m.send.Offset == m.Offset && (conflicting.Node == "" || conflicting.Node != m.send.Node) {
		before = Sightingf(conflicting.Return, conflicting.Node, "%s acknowledged message %d at offset %d",
			recorded.OrSystem(conflicting.Node), conflicting.Value, m.Offset)
	}
	if takeover := m.takeoverBeforeAck(); takeover.Seen() && before.At >= m.firstSeenAt {
		before = takeover
	}
	if before.At >= m.firstSeenAt || m.lastServedAt == 0 || m.Run.InFinalLog(m.Run.SendOf(m.Value)) {
		return
	}
	*o = Onset{Related: []Sighting{before}}
	node, verb := m.send.Node, "acknowledged"
	if m.send.Offset != m.Offset || m.firstSeenAt < m.send.Return {
		node, verb = m.readsWithMessage[0].Node, "returned"
	}
	o.FirstBad = Sightingf(m.firstSeenAt, node, "%s %s message %d at offset %d, although at %s %s",
		recorded.OrSystem(node), verb, m.Value, m.Offset, wording.Seconds(before.At), before.Text)
	if node == "" && len(m.readsWithMessage) > 0 {
		o.FirstBad.Node = m.readsWithMessage[0].Node
		o.FirstBad.Text += fmt.Sprintf(" (%s was the first replica seen with message %d)", o.FirstBad.Node, m.Value)
	}
}

// takeoverBeforeAck returns the start of the term that lost the message, if it preceded the
// acknowledgement.
func (m *messageSearch) takeoverBeforeAck() Sighting {
	if m.send.Offset != m.Offset || m.Run.InFinalLog(m.Run.SendOf(m.Value)) {
		return Sighting{}
	}
	end := m.Failovers.RollbackOf(m.send)
	if end == nil {
		return Sighting{}
	}
	term := m.Failovers.SuccessorTerm(m.send, end)
	if term == nil || term.FirstSeen >= m.firstSeenAt || !m.MayUseProof() {
		return Sighting{}
	}
	return Sighting{At: term.FirstSeen, Node: term.Leader, Text: wording.Leader(term.Leader, term.Epoch)}
}

// backdateToElection moves an onset back in time, using log end offsets that are only lower bounds.
// These prove nothing alone. But they date damage that is already proven, if the replica's log end
// fell below the message and stayed there while the replica was the leader.
func (m *messageSearch) backdateToElection(o *Onset) {
	covered := m.lastSampleWith(o.FirstBad)
	if !covered.Seen() {
		return
	}
	var first Sighting
	for _, s := range m.Failovers.ViewOf(m.part.ID).SamplesBetween(covered.At, o.FirstBad.At) {
		switch log := ReportedLog(m.Run, &s, covered.Node); {
		case log == nil:
		case log.End > m.Offset:
			first = Sighting{}
		case log.AtLeast && s.Leader == log.Node && !first.Seen():
			first = Sightingf(s.Answered, log.Node, "%s led and reported a log end of %d, without message %d",
				log.Node, log.End, m.Value)
		}
	}
	if first.Seen() {
		*o = Onset{FirstBad: first}
	}
}

// rollbackOnset returns the first evidence that a leader continued the log from below the message.
func (m *messageSearch) rollbackOnset() (first *Onset) {
	i, view := m.Run.SendOf(m.Value), m.Failovers.ViewOf(m.part.ID)
	if m.send.Offset != m.Offset || m.Run.InFinalLog(i) && !m.Run.Moved(i) {
		return nil
	}
	if end := m.Failovers.RollbackOf(m.send); end != nil {
		first = &Onset{FirstBad: Sightingf(end.To, end.Leader, "%s led without message %d, from offset %d",
			end.Leader, m.Value, end.Offset)}
	}
	for _, j := range m.part.Sends {
		if other := &m.Run.Sends[j]; j != i && other.Offset == m.Offset && other.Return >= m.lastServedAt {
			node := view.WithAckingNode(other).Node
			return Earlier(first, &Onset{FirstBad: Sightingf(other.Return, node,
				"%s acknowledged another message (%d) at offset %d", recorded.OrSystem(node), other.Value, m.Offset)})
		}
	}
	return first
}

// firstReadWithout returns the onset for the first read that lacks the message, or nil. It ignores
// the temporary states of a correct replica: a short log, or an uncommitted tail that is truncated
// later. With rolledBack, it also ignores a log start offset past the message, because retention
// may have removed the message before a new leader restarted from a lower offset.
func (m *messageSearch) firstReadWithout(rolledBack bool) *Onset {
	lastHeld := make(map[string]int64) // by node: the index of its last read with the message
	for _, r := range m.readsWithMessage {
		lastHeld[r.Node] = r.Done
	}
	for _, r := range m.ReadsOf(m.part.ID) {
		if r.Return < m.send.Call || r.From > m.Offset || r.ReadCommitted && m.send.Txn != 0 || records.HasMessage(r, m.Message) {
			continue
		}
		proves := slices.Contains(m.witnessReads, r.Done)
		if r.Done < lastHeld[r.Node] && !proves || rolledBack && r.Start > m.Offset {
			continue
		}
		rest, occupied := records.MessagesFrom(r, m.Offset)
		endsBefore := r.HW >= 0 && r.HW <= m.Offset && m.isFinal(r)
		switch {
		case occupied && (proves || m.isPermanentReplacement(r, rest[0].Value)):
			return m.replacementOnset(r, rest)
		case occupied, r.Call < m.firstSeenAt && r.Invoke < m.Run.WorkloadOver():
		case len(rest) > 0, r.Start > m.Offset, endsBefore:
			return &Onset{FirstBad: Sighting{At: r.Return, Node: r.Node, Text: wording.ReadAt(r, m.Offset, rest)}}
		}
	}
	return nil
}

func (m *messageSearch) isFinal(r *recorded.Read) bool {
	return r.F == histories.Final || r.F == histories.Scan && r.Invoke >= m.Run.Scanned
}

// isPermanentReplacement reports whether another message at the offset is more than a part of an
// uncommitted tail.
func (m *messageSearch) isPermanentReplacement(r *recorded.Read, other int64) bool {
	scan, _ := m.part.ScanOf(r.Node)
	for _, c := range append([]recorded.Chain{scan}, m.part.FinalLog.Chains...) {
		if value, found := m.FinalValue(m.Offset, c); found && value == other {
			return true
		}
	}
	if r.F != histories.Scan {
		return r.Call > m.lastServedAt
	}
	// A replica truncates its tail before it fetches anything newer.
	last := r.Msgs[len(r.Msgs)-1]
	i := m.Run.SendOf(last.Value)
	return i >= 0 && m.Run.Sends[i].Offset == last.Offset && m.Run.Sends[i].Call > m.firstSeenAt && m.Run.InFinalLog(i)
}

// replacementOnset describes a read that has other messages from the offset on.
func (m *messageSearch) replacementOnset(r *recorded.Read, others []histories.Message) *Onset {
	found := fmt.Sprintf("another message (%d)", others[0].Value)
	if histories.IsCorrupt(others[0].Value) {
		found = m.Run.Op(r.Done).DescribeCorrupt(m.Offset)
	}
	o := &Onset{FirstBad: Sightingf(r.Return, r.Node, "%s returned %s at offset %d", wording.Read(r), found, m.Offset)}
	var unacked []*recorded.Send
	for _, other := range others {
		i := m.Run.SendOf(other.Value)
		if i < 0 || m.Run.Sends[i].Type == histories.OK || m.Run.Sends[i].Type == histories.Weak {
			break
		}
		unacked = append(unacked, &m.Run.Sends[i])
	}
	if len(unacked) == 0 {
		return o
	}
	first, last := unacked[0], unacked[len(unacked)-1]
	o.FirstBad.Text = fmt.Sprintf("%s returned %s from offset %d instead, sent %s",
		wording.Read(r), text.Count(len(unacked), "unacknowledged message"), m.Offset, wording.Interval(first.Call, last.Call))
	o.Related = []Sighting{Sightingf(first.Call, first.Node, "message %d was sent, and never acknowledged", first.Value)}
	o.ActiveFault = m.Run.Timeline.Last(timeline.At(first.Call), timeline.On(r.Node),
		timeline.With(histories.CutsNetwork|histories.Freezes))
	if o.ActiveFault != nil {
		o.FirstBad.Text += " while " + wording.Fault(o.ActiveFault, []string{r.Node})
	}
	return o
}

// setLastGood finds the last evidence that the affected replica had the message. Later evidence
// from another replica does not narrow the interval, so it is only listed as related.
func (m *messageSearch) setLastGood(o *Onset) {
	node, onNode := o.FirstBad.Node, m.lastSampleWith(o.FirstBad)
	var elsewhere Sighting
	for _, r := range m.readsWithMessage {
		held := Sightingf(r.Call, r.Node, "%s returned %s at offset %d of partition %d",
			wording.Read(r), recorded.DescribeValue("message", m.Value), m.Offset, m.part.ID)
		held.answered = r.Return
		switch {
		case r.Return >= o.FirstBad.At:
		case r.Node != node:
			elsewhere = held
		case held.At > onNode.At:
			onNode = held
		}
	}
	o.LastGood = cmp.Or(onNode, sentSighting(m.send))
	if elsewhere.At > o.LastGood.At {
		o.Related = append(o.Related, elsewhere)
	}
}

// lastSampleWith returns the last sample before the affected replica's log shrank to below the
// message. A log that did not shrink may have had another message at the offset all along.
func (m *messageSearch) lastSampleWith(damaged Sighting) Sighting {
	var covered Sighting
	for _, o := range m.Failovers.ViewOf(m.part.ID).SamplesBetween(m.firstSeenAt, damaged.At+1) {
		switch log := ReportedLog(m.Run, &o, damaged.Node); {
		case log == nil:
		case log.End > m.Offset:
			covered = Sightingf(o.Asked, log.Node, "%s's log of partition %d reached offset %d, past message %d at offset %d",
				log.Node, m.part.ID, log.End, m.Value, m.Offset)
		case covered.Seen():
			return covered
		}
	}
	return Sighting{}
}

// duplicateOnset locates the first response that placed a message at a second offset.
func (f *Finder) duplicateOnset(a *checker.Anomaly) *Onset {
	s := f.SendOf(a)
	if s == nil || len(a.Values) > 1 {
		return nil
	}
	var copies []Sighting
	for _, offset := range a.Offsets {
		var first Sighting
		if reads := f.ReadsWith(s.Part, histories.Message{Offset: offset, Value: s.Value}); len(reads) > 0 {
			first = Sightingf(reads[0].Return, reads[0].Node, "%s returned message %d at offset %d",
				wording.Read(reads[0]), s.Value, offset)
		}
		acked := Sightingf(s.Return, s.Node, "%s acknowledged message %d at offset %d",
			recorded.OrSystem(s.Node), s.Value, offset)
		if s.Offset == offset && acked.precedes(first) {
			first = acked
		}
		if first.Seen() {
			copies = append(copies, first)
		}
	}
	if len(copies) < 2 {
		return nil
	}
	slices.SortStableFunc(copies, CompareByTime)
	copies[1].Text += " as well"
	sent := Sightingf(s.Call, "", "message %d was first sent to partition %d", s.Value, s.Part)
	o := &Onset{Part: s.Part, LastGood: sent, FirstBad: copies[1], Related: copies[:1]}
	// A replica whose log is shifted has the message only once, and others at the acknowledged offset.
	if shifted := f.missingOnset(a); shifted != nil && shifted.FirstBad.Node == o.FirstBad.Node &&
		shifted.FirstBad.At <= o.FirstBad.At {
		o.Related = slices.Concat(o.Related, shifted.Related, []Sighting{shifted.FirstBad})
	}
	return o
}
