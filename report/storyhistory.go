package report

// This file describes a replica at one moment of a story, and fills the stories of runs without
// event logs from the history. Anything that was not recorded stays unknown.

import (
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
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

// slot is a message, with the response that gave its offset.
type slot struct {
	value int64
	replay.Response
}

// slotOf finds where a message was acknowledged, or else where it was first read.
func slotOf(run *recorded.Run, part int32, value int64) (slot, bool) {
	if i := run.SendOf(value); i >= 0 && run.Sends[i].Part == part && run.Sends[i].Offset != histories.Unset {
		return slot{value, replay.AckOf(&run.Sends[i])}, true
	}
	for i := range run.Reads {
		r := &run.Reads[i]
		if r.Part != part {
			continue
		}
		if at := slices.IndexFunc(r.Msgs, func(m histories.Message) bool { return m.Value == value }); at >= 0 {
			return slot{value, replay.Response{
				Node: r.Node, Part: part, Offset: r.Msgs[at].Offset, Read: true,
				From: r.Call, To: r.Return, Sent: run.SentAt(value),
			}}, true
		}
	}
	return slot{}, false
}

// fillFromHistory fills the moments with the log ends that were sampled before a fault or at a
// promotion, and with the final scans.
func (s *story) fillFromHistory(run *recorded.Run) {
	s.sortMoments()
	for i := range s.moments {
		m := &s.moments[i]
		for _, node := range s.nodes {
			h := holding{slots: make([]presence, len(s.slots))}
			if at := slices.IndexFunc(m.held, func(x histories.Held) bool { return x.Node == node && x.Part == s.Part }); at >= 0 {
				h.text = fmt.Sprintf("log end offset %d", m.held[at].End)
				for j, slot := range s.slots {
					if slot.Offset >= m.held[at].End {
						h.slots[j] = absent
					}
				}
			}
			if h.text == "" && (m.fault != nil || m.leads) {
				s.sampled(run.Events.Observations[s.Part], m, node, &h)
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

// sampled fills in a node's log end from the last observation before a fault, or from the first one
// of a new leader.
func (s *story) sampled(all []histories.Observation, m *moment, node string, h *holding) {
	i := sort.Search(len(all), func(i int) bool { return all[i].Answered >= m.at })
	if !m.leads {
		i--
	}
	for m.leads && i+1 < len(all) && all[i].Log(m.node) == nil && all[i+1].Leader == m.node {
		i++ // the new leader had not answered yet
	}
	if i < 0 || i == len(all) || all[i].Log(node) == nil {
		return
	}
	o := &all[i]
	end, exact := o.Log(node).End, !o.Log(node).AtLeast
	h.text = fmt.Sprintf("log end %d at %s", end, seconds(time.Duration(o.Answered)))
	if !exact {
		h.text = fmt.Sprintf("log end at least %d at %s", end, seconds(time.Duration(o.Answered)))
	}
	if n := len(o.Terms); m.leads && node == m.node && n > 0 && o.Terms[n-1].Leader == node {
		end, exact = o.Terms[n-1].Start, true
		h.text = fmt.Sprintf("its term starts at offset %d", end)
	}
	// After a change of leader, an offset may hold another message.
	var lastAck int64
	for _, slot := range s.slots {
		lastAck = max(lastAck, slot.To)
	}
	sameTerm := !slices.ContainsFunc(s.moments, func(other moment) bool { return other.leads && lastAck < other.at && other.at <= m.at })
	for j, slot := range s.slots {
		switch {
		case o.Asked < slot.To: // the sample is older than the message
		case slot.Offset >= end && exact:
			h.slots[j] = absent
		case slot.Offset < end && sameTerm && (slot.Node == "" || o.Leader == slot.Node):
			h.slots[j] = present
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
		chains, h.text = part.Scans[i:i+1], "from its final scan"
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
				} else if m.Offset == slot.Offset && h.slots[j] != present {
					h.slots[j] = replaced
				}
			})
		}
	}
}
