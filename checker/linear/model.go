package linear

import (
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// rules is a set of checks. Tests disable each one to verify that it is needed.
type rules uint

const (
	ruleLost     rules = 1 << iota // the final read has every acknowledged or read message
	ruleConflict                   // an offset holds one message
	rulePhantom                    // a read returns only messages sent to this partition and not rejected
	ruleContent                    // a read returns offsets in order, without known gaps
	ruleSweep                      // real-time order
	ruleTail                       // a read's high watermark gives the log's length
)

// unbounded is the maxLen of a read that does not show where the log ends.
const unbounded = math.MaxInt64 / 4

// entry is one append or read in the model. The model's state is only the length of the log. To
// ignore gaps, it numbers the known offsets consecutively and calls that number the rank: offsets
// 0, 1 and 5 have ranks 0, 1 and 2.
type entry struct {
	send    int32 // index into Run.Sends of an append; -1 for a read
	read    int32 // index into Run.Reads of a read; -1 for an append
	illegal bool  // illegal in every order of operations
	call    int64 // op index
	ret     int64 // op index; recorded.Never if it may take effect at any later time

	rank int64 // append: takes the length from rank to rank+1
	// read: needs minLen <= length <= maxLen
	minLen, maxLen int64
}

// positionRange returns the lowest and highest possible position of e in a linearization. An append
// of rank i is at 2i+1, and a read of a log of length n is at 2n.
func (e *entry) positionRange() (lo, hi int64) {
	if e.send >= 0 {
		return 2*e.rank + 1, 2*e.rank + 1
	}
	return 2 * e.minLen, 2 * e.maxLen
}

// violation is an observation that is inconsistent with every order of the operations.
type violation struct {
	class   checker.Class
	values  []int64
	offsets []int64
	ops     []int64 // history indexes of the ops that prove it
	text    string  // empty for a lost message; see describe
	// mayBeTimeout means that the proof rests on an empty poll that may have timed out.
	mayBeTimeout bool

	// The operations that prove the violation, as indexes into Run. See window.go.
	placements    []placement // sends with their offsets
	reads         []int32
	usesFinalRead bool // the whole final read is part of the proof
}

// scope selects the operations of a model.
type scope uint8

const (
	guaranteedOperations scope = iota // those whose linearizability the configuration guarantees
	allOperations
)

// model holds the appends and reads of one partition, and the violations found in them.
type model struct {
	run      *recorded.Run
	part     *recorded.Part
	disabled rules
	cfg      Config
	scope    scope
	reads    int // the number of checked reads, including illegal ones

	entries    []entry
	offsets    []int64 // rank -> offset
	violations []violation
	// hasInversion means that the sweep found a violation, which depends on the order of operations.
	hasInversion bool

	sendAt recorded.Grid[int32] // offset -> index of the Send that holds it, + 1
	lost   map[int32]bool       // acknowledged or read, and not in the final read
	lostAt map[int64]int32      // offset -> the first lost send that was acknowledged there; see lostSendAt

	actualOffsets map[int32]int64 // sends that were acknowledged at a wrong offset -> the right one
}

// build builds the model of p, and records the violations that do not depend on the order of
// operations. It reuses the memory of buf.
func (c *Checker) build(run *recorded.Run, p *recorded.Part, scope scope, buf []entry, actualOffsets map[int32]int64) *model {
	m := &model{run: run, part: p, disabled: c.disabled, cfg: c.cfg, scope: scope, lost: make(map[int32]bool), actualOffsets: actualOffsets}
	reads := slices.DeleteFunc(slices.Clone(p.Reads), func(i int32) bool { return !m.shouldCheck(&run.Reads[i]) })
	m.reads = len(reads)
	if n := len(p.Sends) + len(reads); n > cap(buf) {
		buf = make([]entry, 0, n+n/32) // the next partition is about as long
	}
	m.entries = buf[:0]
	m.findLost(reads)
	m.placeSends(reads)
	m.addAppends()
	for _, i := range reads {
		m.addRead(i)
	}
	return m
}

// shouldCheck reports whether a read is checked. Final reads, which read the whole partition after
// the faults, always are. Polls depend on the configuration.
func (m *model) shouldCheck(r *recorded.Read) bool {
	return r.F == histories.Final || m.mustBeFresh(r)
}

// mustBeFresh reports whether the model requires a read to reflect all earlier commits.
func (m *model) mustBeFresh(r *recorded.Read) bool {
	return m.scope == allOperations || m.isGuaranteedFresh(r)
}

// isGuaranteedFresh reports whether the configuration requires that. If the cluster failed to
// recover, its last fault effectively never ended. Later polls are then treated like polls during
// that fault, and so are final reads that do not define the final log.
func (m *model) isGuaranteedFresh(r *recorded.Read) bool {
	if m.cfg.StableLeader != nil && m.cfg.StableLeader(r.Part, r.Node, r.Call, r.Return) {
		return true
	}
	final, call := r.F == histories.Final, r.Call
	if n := len(m.run.Strikes); n > 0 && m.run.Unwell() {
		final, call = final && m.part.FinalLog.Client, min(call, m.run.Strikes[n-1].From)
	}
	return final || m.cfg.ReadsUnderLoad && (m.cfg.Counts == nil || m.cfg.Counts(r.Part, call, r.Return))
}

func (m *model) enabled(r rules) bool { return m.disabled&r == 0 }

// findLost finds the acknowledged or read messages that a later complete final read lacks. Each is
// one violation, and is then excluded from the model so that it does not make all later operations
// look wrong.
func (m *model) findLost(reads []int32) {
	t := &m.part.FinalLog
	if !t.Known || !t.Client || !m.enabled(ruleLost) {
		return
	}
	var acked []int32
	for _, s := range m.part.Sends {
		if m.run.Sends[s].Type == histories.OK && m.run.Lost(s) {
			acked = append(acked, s)
		}
	}
	m.lost, m.violations = make(map[int32]bool, len(acked)), slices.Grow(m.violations, len(acked))
	for _, s := range acked {
		m.lost[s] = true
		m.reportLost(placement{s, m.run.Sends[s].Offset}, -1)
	}
	for _, i := range reads {
		r := &m.run.Reads[i]
		if r.Done > t.Began {
			continue
		}
		for _, msg := range r.Msgs {
			s := m.run.SendOf(msg.Value)
			if s >= 0 && !m.run.InFinalLog(s) && m.mayBeStored(s) && !m.lost[s] {
				m.lost[s] = true
				m.reportLost(placement{s, msg.Offset}, i)
			}
		}
	}
}

// mayBeStored reports whether the s-th Send went to this partition and was not rejected.
func (m *model) mayBeStored(s int32) bool {
	send := &m.run.Sends[s]
	return send.Part == m.part.ID && send.Type != histories.Fail
}

// reportLost reports that the final read lacks the message at p. i is the index of a read that
// returned the message, or negative.
func (m *model) reportLost(p placement, i int32) {
	send, t := &m.run.Sends[p.send], &m.part.FinalLog
	viol := violation{
		class: checker.Nonlinearizable, values: []int64{send.Value}, ops: []int64{send.Invoke, send.Done, t.Done},
		placements: []placement{p}, usesFinalRead: true,
	}
	if i >= 0 {
		r := &m.run.Reads[i]
		viol.ops = append(viol.ops, r.Invoke, r.Done)
		viol.reads = []int32{i}
	}
	if send.Offset != histories.Unset {
		viol.offsets = []int64{send.Offset}
	}
	m.citeReplacement(&viol, p)
	m.addIllegal(entry{send: p.send, read: -1, call: send.Invoke, ret: m.effectDeadline(send)})
	m.violations = append(m.violations, viol)
}

// citeReplacement completes the proof of a loss at an offset that was removed before the final read.
func (m *model) citeReplacement(viol *violation, p placement) {
	value := m.run.Sends[p.send].Value
	replacement := m.run.Replacement(m.part, histories.Message{Offset: p.offset, Value: value})
	if replacement.Op == 0 {
		return
	}
	viol.ops, viol.offsets = append(viol.ops, replacement.Op), []int64{p.offset}
	viol.text = fmt.Sprintf("message %d was at offset %d of partition %d, but %s",
		value, p.offset, m.part.ID, finding.DescribeLoss(m.part, replacement))
	if s := m.run.SendOf(replacement.Value); s >= 0 {
		viol.placements = append(viol.placements, placement{s, p.offset})
		return
	}
	skipping := sort.Search(len(m.run.Reads), func(i int) bool { return m.run.Reads[i].Done >= replacement.Op })
	viol.reads = append(viol.reads, int32(skipping))
}

// describe returns the text of a violation. That of a lost message is written only when it is needed:
// there may be millions, and a second model of the same partition shows only one.
func (m *model) describe(viol *violation) string {
	if viol.text != "" {
		return viol.text
	}
	send := &m.run.Sends[viol.placements[0].send]
	if len(viol.reads) == 0 {
		return fmt.Sprintf("message %d was acknowledged at %s, before the final read of partition %d began, which does not return it",
			send.Value, histories.Seconds(send.Return), m.part.ID)
	}
	r := &m.run.Reads[viol.reads[0]]
	return fmt.Sprintf("message %d was read by process %d at %s, before the final read of partition %d began, which does not return it",
		send.Value, r.Proc, histories.Seconds(r.Return), m.part.ID)
}

// effectDeadline returns the op index by which a send must have taken effect. Weak and
// indeterminate sends have no deadline, and no configuration guarantees one for acks=1.
func (m *model) effectDeadline(s *recorded.Send) int64 {
	if s.Visible() || m.scope == allOperations && s.Type == histories.OK {
		return s.Done
	}
	return recorded.Never
}

// addIllegal adds an entry that is illegal in every order.
func (m *model) addIllegal(e entry) {
	e.illegal = true
	m.entries = append(m.entries, e)
}

// placeSends decides which message each known offset holds. Acknowledgements take precedence over
// reads, and within each of those the final log takes precedence.
func (m *model) placeSends(reads []int32) {
	for _, inFinalLog := range []bool{true, false} {
		for _, s := range m.part.Sends {
			send := &m.run.Sends[s]
			if send.Type != histories.OK || send.Offset == histories.Unset || m.lost[s] || m.run.InFinalLog(s) != inFinalLog {
				continue
			}
			if at, ok := m.actualOffsets[s]; ok {
				m.reportMoved(s, at) // the reads determine its offset
			} else {
				m.claimOffset(s, send.Offset)
			}
		}
	}
	for _, final := range []bool{true, false} {
		for _, i := range reads {
			r := &m.run.Reads[i]
			if (r.F == histories.Final) != final {
				continue
			}
			for _, msg := range r.Msgs {
				m.observe(msg)
			}
		}
	}
}

// findMovedSends returns the actual offsets of the sends that were acknowledged before the final
// read began, and that it returned only at another offset.
func findMovedSends(run *recorded.Run, p *recorded.Part) map[int32]int64 {
	t := &p.FinalLog
	if !t.Known || !t.Client {
		return nil
	}
	actualOffsets := make(map[int32]int64)
	for _, c := range t.Chains {
		run.Each(c, func(msg histories.Message, _ *recorded.Read) {
			if s := run.SendOf(msg.Value); s >= 0 && run.Moved(s) {
				if send := &run.Sends[s]; send.Part == p.ID && send.Type == histories.OK && send.Offset != histories.Unset &&
					send.Done <= t.Began {
					actualOffsets[s] = msg.Offset
				}
			}
		})
	}
	return actualOffsets
}

// reportMoved reports that the final read returned the s-th Send at an offset other than the
// acknowledged one.
func (m *model) reportMoved(s int32, at int64) {
	send := &m.run.Sends[s]
	m.violations = append(m.violations, violation{
		class: checker.Nonlinearizable, values: []int64{send.Value}, offsets: []int64{send.Offset, at},
		ops: []int64{send.Invoke, send.Done, m.part.FinalLog.Done}, placements: []placement{{s, send.Offset}}, usesFinalRead: true,
		text: fmt.Sprintf("message %d was acknowledged at offset %d of partition %d, but the final read returns it from offset %d",
			send.Value, send.Offset, m.part.ID, at),
	})
}

// claimOffset records that the s-th Send was acknowledged at an offset. It reports a conflict if
// another message is already there.
func (m *model) claimOffset(s int32, offset int64) {
	slot := m.sendAt.At(offset)
	if *slot == 0 {
		*slot = s + 1
		return
	}
	other, send := &m.run.Sends[*slot-1], &m.run.Sends[s]
	m.addIllegal(entry{send: s, read: -1, call: send.Invoke, ret: m.effectDeadline(send)})
	m.lost[s] = true // it has no rank
	if !m.enabled(ruleConflict) {
		return
	}
	m.violations = append(m.violations, violation{
		class: checker.Nonlinearizable, values: []int64{send.Value, other.Value}, offsets: []int64{offset},
		ops:        []int64{send.Invoke, send.Done, other.Invoke, other.Done},
		placements: []placement{{*slot - 1, offset}, {s, offset}},
		text: fmt.Sprintf("messages %d and %d were both acknowledged at offset %d of partition %d",
			other.Value, send.Value, offset, m.part.ID),
	})
}

// observe records where a message was read. A message may be at several offsets: a duplicate from a
// retry does not violate linearizability, and package delivery reports it.
func (m *model) observe(msg histories.Message) {
	if m.sendAt.Get(msg.Offset) != 0 {
		return
	}
	if s := m.run.SendOf(msg.Value); s >= 0 && m.mayBeStored(s) && !m.lost[s] {
		*m.sendAt.At(msg.Offset) = s + 1
	}
}

// addAppends ranks the known offsets and adds an entry for each. A message that was not
// acknowledged at its offset may have been appended at any time since its invocation.
func (m *model) addAppends() {
	m.offsets = m.sendAt.Keys()
	for rank, o := range m.offsets {
		s := m.sendAt.Get(o) - 1
		send := &m.run.Sends[s]
		e := entry{send: s, read: -1, call: send.Invoke, ret: m.effectDeadline(send), rank: int64(rank)}
		if send.Offset != o && send.Offset != histories.Unset {
			e.ret = recorded.Never
		}
		m.entries = append(m.entries, e)
	}
}

// rank returns how many known offsets are below o.
func (m *model) rank(o int64) int64 {
	n, _ := slices.BinarySearch(m.offsets, o)
	return int64(n)
}
