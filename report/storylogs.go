package report

// This file says what each node had of one partition at the moments of a story: by replaying the
// nodes' events, or else from what the history saw. What nobody recorded stays unknown.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// presence says whether a node has a message.
type presence uint8

const (
	unrecorded presence = iota // nobody knows
	present                    // in its log; flushed, if there are node events
	unflushed                  // in its log, and not flushed
	absent                     // not in its log
	gone                       // it was in its log earlier
	replaced                   // its log has another write at that offset
)

// holding is what a node had at a moment.
type holding struct {
	text  string
	slots []presence // for each slot of the story
	down  bool       // a fault that destroys data has struck it, and it has not started again
}

// slot is the offset of a message, and who said so when.
type slot struct {
	value, offset int64
	node          string
	at            int64 // ns
	sent          int64 // ns: when its send began
}

// slotOf finds where a message was acknowledged, or else where it was first read.
func slotOf(run *recorded.Run, part int32, value int64) (slot, bool) {
	if i := run.SendOf(value); i >= 0 && run.Sends[i].Part == part && run.Sends[i].Offset != histories.Unset {
		s := &run.Sends[i]
		return slot{value, s.Offset, s.Node, s.Return, s.Call}, true
	}
	for i := range run.Reads {
		r := &run.Reads[i]
		if r.Part != part {
			continue
		}
		if at := slices.IndexFunc(r.Msgs, func(m histories.Message) bool { return m.Value == value }); at >= 0 {
			return slot{value, r.Msgs[at].Offset, r.Node, r.Return, run.SentAt(value)}, true
		}
	}
	return slot{}, false
}

// logName is a partition as the nodes call it.
type logName struct {
	topic uint64
	part  int32
}

// nameOf finds the nodes' name of a partition. Each batch that a node appended during a send, at
// the offset that it answered, is a vote. The topic is 0 if there is none.
func nameOf(run *recorded.Run, part int32) (best logName) {
	type answer struct {
		node   string
		offset int64
	}
	sends, votes := make(map[answer][]*recorded.Send), make(map[logName]int)
	for _, i := range run.Part(part).Sends {
		at := answer{run.Sends[i].Node, run.Sends[i].Offset}
		sends[at] = append(sends[at], &run.Sends[i]) // after a loss, an offset is used again
	}
	for _, e := range run.NodeLog().All(histories.NodeAppended) {
		if e.Topic != 0 && slices.ContainsFunc(sends[answer{e.Node, e.Offset}], func(s *recorded.Send) bool { return s.Call <= e.Time && e.Time <= s.Return }) {
			votes[logName{e.Topic, e.Part}]++
		}
	}
	if len(votes) == 0 {
		return logName{}
	}
	return slices.MaxFunc(slices.Collect(maps.Keys(votes)), func(a, b logName) int {
		return cmp.Or(votes[a]-votes[b], cmp.Compare(a.topic, b.topic), cmp.Compare(a.part, b.part))
	})
}

// logEvents returns by node the events that change what it has of a partition; nil without any.
func logEvents(run *recorded.Run, part int32) map[string][]*histories.NodeEvent {
	if run.NodeLog().Len() == 0 || run.Part(part) == nil {
		return nil
	}
	name := nameOf(run, part)
	if name.topic == 0 {
		return nil
	}
	ours := func(e *histories.NodeEvent) bool { return logName{e.Topic, e.Part} == name }
	ownLog := false
	for _, e := range run.NodeLog().All(histories.NodeOpened) {
		ownLog = ownLog || ours(e)
	}
	all := make(map[string][]*histories.NodeEvent)
	end := run.End()
	for _, e := range run.NodeLog().All(histories.NodeOpened, histories.NodeFound, histories.NodeAppended, histories.NodeFlushed,
		histories.NodeCut, histories.NodeRemoved, histories.NodeBegun) {
		if e.Time <= end && (ours(e) || !ownLog && e.Topic == 0) {
			all[e.Node] = append(all[e.Node], new(*e))
		}
	}
	return all
}

// batch is an entry of a node's log with messages of the partition.
type batch struct {
	*histories.NodeEvent
	flushed bool
}

// same reports whether two entries are one write. A batch that is sent again has another chain.
func same(a, b *histories.NodeEvent) bool {
	return a.Chain == b.Chain ||
		a.Producer > 0 && a.Producer == b.Producer && a.Generation == b.Generation && a.Sequence == b.Sequence && a.Offset == b.Offset
}

// nodeLog is the batches of one node, in their order.
type nodeLog []batch

// upTo is the log without what ends after a position.
func (l nodeLog) upTo(end int64) nodeLog {
	for len(l) > 0 && l[len(l)-1].End > end {
		l = l[:len(l)-1]
	}
	return l
}

func (l nodeLog) after(e *histories.NodeEvent) nodeLog {
	switch e.Kind {
	case histories.NodeAppended, histories.NodeFound:
		if l = l.upTo(e.From); e.Topic != 0 && e.Makes == 0 && e.Deletes == 0 && e.Leader == 0 {
			l = append(l, batch{NodeEvent: e})
		}
	case histories.NodeOpened, histories.NodeCut:
		l = l.upTo(e.End)
	case histories.NodeFlushed:
		for i := len(l.upTo(e.End)) - 1; i >= 0 && l[i].From >= e.From && !l[i].flushed; i-- {
			l[i].flushed = true
		}
	case histories.NodeRemoved:
		for len(l) > 0 && l[0].End <= e.End {
			l = l[1:]
		}
	case histories.NodeBegun:
		l = nil
	}
	return l
}

// at returns the batch with an offset; nil: there is none.
func (l nodeLog) at(offset int64) *batch {
	i, _ := slices.BinarySearchFunc(l, offset, func(b batch, offset int64) int { return cmp.Compare(b.Last, offset) })
	if i == len(l) || l[i].Offset > offset {
		return nil
	}
	return &l[i]
}

// follower goes through the events of one node, and looks at the named messages.
type follower struct {
	events []*histories.NodeEvent // still to come
	log    nodeLog
	opened int64 // ns: its latest start
	slots  []slot
	writes []*histories.NodeEvent // of each slot; nil: not known
	had    []bool
}

// step takes the next event, and reports whether the node lost a named message by it.
func (f *follower) step() (e *histories.NodeEvent, lost bool) {
	e, f.events = f.events[0], f.events[1:]
	before := f.count()
	if f.log = f.log.after(e); e.Kind == histories.NodeOpened {
		f.opened = e.Time
	}
	return e, f.count() < before
}

// count says how many named messages the log has, and remembers them.
func (f *follower) count() (n int) {
	for i := range f.slots {
		if p := f.presence(f.log, i); p == present || p == unflushed {
			f.had[i], n = true, n+1
		}
	}
	return n
}

func (f *follower) presence(log nodeLog, i int) presence {
	b := log.at(f.slots[i].offset)
	switch {
	case b == nil && f.had[i]:
		return gone
	case b == nil:
		return absent
	case f.writes[i] == nil:
		return unrecorded
	case !same(b.NodeEvent, f.writes[i]):
		return replaced
	case b.flushed:
		return present
	}
	return unflushed
}

// holding says what the node has at a time. A node that is down tells nothing, so after a fault
// that destroys data it has what it finds at its next start.
func (f *follower) holding(node string, at int64, strikes []histories.Strike) holding {
	for len(f.events) > 0 && f.events[0].Time <= at {
		f.step()
	}
	h, log := holding{text: "empty"}, f.log
	for i := range strikes {
		s := &strikes[i]
		if s.Harm != histories.HarmDisk && s.Harm != histories.HarmUnsynced || s.From > at || s.From < f.opened || !slices.Contains(s.Nodes, node) {
			continue
		}
		next := slices.IndexFunc(f.events, func(e *histories.NodeEvent) bool { return e.Kind == histories.NodeOpened })
		if next < 0 {
			return holding{text: "never started again", slots: make([]presence, len(f.slots)), down: true}
		}
		h.down, log = true, log.upTo(f.events[next].End)
	}
	if len(log) > 0 {
		h.text = fmt.Sprintf("offsets %d–%d", log[0].Offset, log[len(log)-1].Last)
	}
	for i := range f.slots {
		h.slots = append(h.slots, f.presence(log, i))
	}
	return h
}

// replay fills the moments from the events of the nodes. It adds those at which a node itself
// dropped a named message.
func (s *story) replay(logs map[string][]*histories.NodeEvent, strikes []histories.Strike) {
	writes := make([]*histories.NodeEvent, len(s.slots))
	for i, slot := range s.slots {
		for _, e := range logs[slot.node] {
			if e.Time <= slot.at && e.Kind == histories.NodeAppended && e.Topic != 0 && e.Offset <= slot.offset && slot.offset <= e.Last {
				writes[i] = e
			}
		}
	}
	follow := func(node string) *follower {
		return &follower{events: logs[node], slots: s.slots, writes: writes, had: make([]bool, len(s.slots))}
	}
	did := map[histories.NodeEventKind]string{
		histories.NodeCut: " cuts its log", histories.NodeRemoved: " removes old entries", histories.NodeBegun: " begins a new log",
	}
	added := 0
	for _, node := range s.nodes {
		for f := follow(node); len(f.events) > 0 && added < maxStoryChanges; {
			if e, lost := f.step(); lost && did[e.Kind] != "" {
				s.moments, added = append(s.moments, moment{at: e.Time, node: node, title: node + did[e.Kind]}), added+1
				break
			}
		}
	}
	s.sortMoments()
	for _, node := range s.nodes {
		f := follow(node)
		for i := range s.moments {
			m, h := &s.moments[i], holding{slots: make([]presence, len(s.slots))}
			if len(logs[node]) > 0 {
				h = f.holding(node, m.at, strikes)
			}
			m.has = append(m.has, h)
		}
	}
}

// recall fills the moments from the history: where logs ended before a fault or at a promote, and
// what the scans in the end found.
func (s *story) recall(run *recorded.Run) {
	s.sortMoments()
	for i := range s.moments {
		m := &s.moments[i]
		for _, node := range s.nodes {
			h := holding{slots: make([]presence, len(s.slots))}
			if at := slices.IndexFunc(m.held, func(x histories.Held) bool { return x.Node == node && x.Part == s.Part }); at >= 0 {
				h.text = fmt.Sprintf("had no offset from %d on", m.held[at].End)
				for j, slot := range s.slots {
					if slot.offset >= m.held[at].End {
						h.slots[j] = absent
					}
				}
			}
			if m.acked && m.node == node {
				h.text = "acknowledged it"
			}
			if m.end {
				s.scanned(run, node, &h)
			}
			m.has = append(m.has, h)
		}
	}
}

// scanned says what the final scan of a node found or, for the leader, the final read.
func (s *story) scanned(run *recorded.Run, node string, h *holding) {
	part := run.Part(s.Part)
	if part == nil || len(s.slots) == 0 {
		return
	}
	var chains []recorded.Chain
	if i := slices.IndexFunc(part.Scans, func(c recorded.Chain) bool { return c.Node == node && c.Complete }); i >= 0 {
		chains, h.text = part.Scans[i:i+1], "by its scan"
	} else if part.Truth.Known && part.Leader == node {
		chains, h.text = part.Truth.Chains, "by "+part.Truth.Source
	}
	for j, slot := range s.slots {
		for _, c := range chains {
			if h.slots[j] == unrecorded {
				h.slots[j] = absent
			}
			run.Each(c, func(m histories.Message, _ *recorded.Read) {
				if m.Value == slot.value {
					h.slots[j] = present
				} else if m.Offset == slot.offset && h.slots[j] != present {
					h.slots[j] = replaced
				}
			})
		}
	}
}
