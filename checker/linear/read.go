package linear

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// addRead makes the entry of one read.
//
// A read shows a log of exactly the length that it states as the committed end (see tells). One
// that states none saw at least what it returned or, if that is nothing, nothing at or above where
// it began.
func (m *model) addRead(i int32) {
	r := &m.v.Reads[i]
	e := entry{send: -1, read: i, call: r.Invoke, ret: r.Done, maxLen: unbounded}
	if f, explained := m.content(r); !explained {
		m.addBad(e)
		if f != nil {
			f.reads = append(f.reads, i)
			f.ops = append(f.ops, r.Invoke, r.Done)
			m.found = append(m.found, *f)
		}
		return
	}
	n := len(r.Msgs)
	if n > 0 {
		e.minLen = m.rank(r.Msgs[n-1].Offset) + 1
	}
	switch {
	case tells(r):
		e.minLen = max(e.minLen, m.rank(r.HW))
		if m.on(ruleTail) && (r.F == histories.Poll || m.fresh(r)) {
			e.maxLen = e.minLen
		}
	case atEnd(r):
		e.maxLen = m.rank(r.From)
	case n == 0:
		return
	}
	m.entries = append(m.entries, e)
}

// tells reports whether a read shows by the committed end that it states how long the log is. A
// chunk of a final read that did not reach that end does not: the next one may state another.
func tells(r *recorded.Read) bool {
	return r.HW != histories.Unset && (r.F == histories.Poll || r.Next() >= r.HW)
}

// atEnd reports whether a read without a high watermark shows that the log ends at its position.
func atEnd(r *recorded.Read) bool {
	return r.HW == histories.Unset && len(r.Msgs) == 0 && r.Next() == r.From && !r.ReadCommitted
}

// content reports whether a log can hold what r returned. If not, the violation says why; it is nil
// when r shows something that is a violation of its own already.
func (m *model) content(r *recorded.Read) (*violation, bool) {
	at := r.From
	for _, msg := range r.Msgs {
		s := m.v.SendOf(msg.Value)
		if s >= 0 && msg.Offset == at && m.held.Get(at) == s+1 && (len(m.gone) == 0 || !m.gone[s]) {
			at++ // as nearly always, and without a look at its send
			continue
		}
		if s >= 0 && m.v.Late(s, m.part.ID) {
			at = max(at, msg.Offset+1) // of an earlier life of the topic: nobody knows when it came
			continue
		}
		if s < 0 || !m.sent(s) {
			if m.on(ruleStray) {
				return m.unexplained(msg, fmt.Sprintf("a read of partition %d returned message %d, which no send can have written", m.part.ID, msg.Value)), false
			}
			at = max(at, msg.Offset+1)
			continue
		}
		if m.gone[s] {
			return nil, false
		}
		if m.held.Get(msg.Offset) != s+1 {
			return m.misplaced(msg), !m.on(ruleConflict)
		}
		if msg.Offset < at && m.on(ruleContent) {
			return m.unexplained(msg, fmt.Sprintf("a read of partition %d from offset %d returned offset %d where offset %d or more was expected",
				m.part.ID, r.From, msg.Offset, at)), false
		}
		if msg.Offset > at && m.on(ruleContent) && !r.ReadCommitted { // package order checks those gaps
			if k := m.rank(at); k < m.rank(msg.Offset) {
				return m.skipped(m.offsets[k], msg.Offset), false
			}
		}
		at = max(at, msg.Offset+1)
	}
	return nil, true
}

func (m *model) unexplained(msg histories.Message, text string) *violation {
	return &violation{class: checker.Nonlinearizable, values: []int64{msg.Value}, offsets: []int64{msg.Offset}, text: text}
}

// misplaced is a message that was read where another one is.
func (m *model) misplaced(msg histories.Message) *violation {
	at := m.held.Get(msg.Offset) - 1
	holder := &m.v.Sends[at]
	f := m.unexplained(msg, fmt.Sprintf("offset %d of partition %d holds message %d, but a read returned message %d from it",
		msg.Offset, m.part.ID, holder.Value, msg.Value))
	f.values = append(f.values, holder.Value)
	f.ops = []int64{holder.Invoke, holder.Done}
	f.places = []place{{at, msg.Offset}}
	return f
}

// skipped is a read that returned the offset past and not the one at skip below it, which holds a
// message.
func (m *model) skipped(skip, past int64) *violation {
	at := m.held.Get(skip) - 1
	send := &m.v.Sends[at]
	return &violation{
		places: []place{{at, skip}, {m.held.Get(past) - 1, past}},
		class:  checker.Nonlinearizable, values: []int64{send.Value}, offsets: []int64{skip}, ops: []int64{send.Invoke, send.Done},
		text: fmt.Sprintf("a read of partition %d returned offset %d but skipped message %d at offset %d", m.part.ID, past, send.Value, skip),
	}
}
