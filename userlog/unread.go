package userlog

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/assay-project/assay/internal/extsort"
)

// This file decides whether an acknowledged message that a group lacks is lost, or not read yet.

// skew is by how much the clocks of two producers may differ.
const skew = int64(5 * time.Second)

// front is how far a group has read a partition, in the terms of the sent side.
type front struct {
	stream
	guessed bool // the sent side names no partition, so stream is the read side's
	// The read messages with the least and the highest offset:
	least, most int64
	mostAt      int64 // its position with its writer
	mostBy      int
	reused      bool // a lost message had the highest offset too, so the log was cut there
	writers     map[int]*reach
	latest      int64 // ns, when the latest one was sent

	lastWriter int // saves most look-ups
	lastReach  *reach
}

// reach is the first and the last position of a writer that were read.
type reach struct{ first, last int64 }

type frontKey struct {
	group *group
	stream
	guessed bool
}

// frontOf returns the front that a match of two origins moves.
func (c *check) frontOf(g *group, sent, read *origin) *front {
	if f := read.fronts[sent]; f != nil {
		return f
	}
	key := frontKey{g, sent.stream, false}
	if sent.partition == "" && read.partition != "" {
		key = frontKey{g, stream{sent.topic, read.topic + "\x00" + read.partition}, true}
	}
	f := c.fronts[key]
	if f == nil {
		f = &front{stream: key.stream, guessed: key.guessed, least: math.MaxInt64, most: noOffset, writers: make(map[int]*reach)}
		if c.fronts[key] = f; f.guessed {
			g.fronts = append(g.fronts, f)
		}
	}
	if read.fronts == nil {
		read.fronts = make(map[*origin]*front)
	}
	read.fronts[sent] = f
	return f
}

// pass notes that a group has read a message.
func (c *check) pass(g *group, msg *message, r *record) {
	f, w := c.frontOf(g, msg.origin, r.origin), msg.origin.writer
	if msg.offset != noOffset {
		if f.least = min(f.least, msg.offset); msg.offset > f.most {
			f.most, f.mostAt, f.mostBy = msg.offset, msg.first, w
		}
		if r.offset == msg.offset {
			c.agree++
		} else {
			c.agree--
		}
	}
	if f.latest = max(f.latest, msg.time); msg.first == noPosition {
		return
	}
	if f.lastWriter != w {
		if f.lastWriter, f.lastReach = w, f.writers[w]; f.lastReach == nil {
			f.lastReach = &reach{msg.first, msg.first}
			f.writers[w] = f.lastReach
		}
	}
	f.lastReach.first, f.lastReach.last = min(f.lastReach.first, msg.first), max(f.lastReach.last, msg.first)
}

// keepUnread keeps a message until the fronts are known.
func (c *check) keepUnread(msg *message, groups []int, readByOthers bool) {
	b := binary.LittleEndian.AppendUint64(msg.append(c.scratch[:0]), uint64(msg.last))
	b = append(b, bit(readByOthers))
	for _, g := range groups {
		b = binary.AppendUvarint(b, uint64(g))
	}
	c.scratch = b
	c.unread.Add(extsort.Key{Hi: uint64(msg.offset + 1), Lo: uint64(msg.row)}, b)
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// judgeUnread judges the messages that some group lacks, in the order of their offsets.
func (c *check) judgeUnread() error {
	if c.agree > 0 { // then a read counts also if its message is not among the acknowledged ones
		for _, o := range c.read.origins {
			for sent, f := range o.fronts {
				if sent.partition == o.partition && o.ordered && o.most > f.most {
					f.most, f.mostBy = o.most, 0
				}
			}
		}
	}
	var r record
	var n int64
	for c.unread.Sort(); c.unread.Next() && !c.stopped(n); n++ {
		d := decoder(c.unread.Data)
		d.record(c.sent, &r)
		msg, readByOthers := message{record: &r, last: d.word()}, d.number() == 1
		var all []finding
		lost := false
		for len(d) > 0 {
			f := finding{kind: NotReadYet, group: c.groups[d.number()]}
			if passed, early := c.passed(f.group, &msg); passed || c.ReadToEnd {
				f.kind, f.primary, lost = Lost, !lost, true
				if readByOthers {
					f.cause = Skipped
				} else if early {
					f.cause = Earlier
				}
			}
			all = append(all, f)
		}
		all[0].primary = all[0].primary || !lost
		for _, f := range all {
			c.found(f, &r, nil)
		}
	}
	c.unread.Close()
	return nil
}

// passed reports whether a group has read beyond a message, and whether it began only after it. If
// the message's partition is unknown, the group must be beyond it in each that its writer used.
func (c *check) passed(g *group, msg *message) (passed, early bool) {
	if f := c.fronts[frontKey{g, msg.origin.stream, false}]; f != nil {
		return f.passed(msg)
	}
	var used, others []*front
	for _, f := range g.fronts {
		if f.topic != msg.origin.topic || msg.origin.partition != "" {
			continue
		}
		if others = append(others, f); f.writers[msg.origin.writer] != nil {
			used = append(used, f)
		}
	}
	if used == nil {
		used = others
	}
	early = true
	for _, f := range used {
		p, e := f.passed(msg)
		if early = early && e; !p {
			return false, false
		}
	}
	return used != nil, early
}

// passed is as check.passed, for one partition.
func (f *front) passed(msg *message) (passed, early bool) {
	w := f.writers[msg.origin.writer]
	if msg.offset != noOffset && msg.origin.ordered && f.most != noOffset && !f.guessed {
		f.reused = f.reused || msg.offset == f.most
		// After a cut, new messages get the offsets of the lost ones, and may not have reached the last.
		cutOff := f.reused && (f.mostBy == msg.origin.writer && msg.last < f.mostAt || msg.time != 0 && f.latest > msg.time+skew)
		return msg.offset <= f.most || cutOff, msg.offset < f.least
	}
	return w != nil && w.last > msg.last || msg.time != 0 && f.latest > msg.time+skew, w != nil && w.first > msg.last
}
