package judge

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// This file finds which messages vanished from each partition, and which of them the contract
// excuses.

// place is a message at an offset, and when it was first known to be there.
type place struct {
	offset int64
	at     int64 // ns
	kept   bool  // it is in the end state
}

// partHistory is what a history says about where the messages of one partition were.
type partHistory struct {
	places map[int64]place   // value -> where it was first known to be
	more   map[int64][]place // value -> where else it was: some are stored more than once
	ends   map[int64]int64   // committed end that a poll stated -> the first time
	values map[int64][]int64 // offset -> those that were there; made when it is first needed
}

func (p *partHistory) add(m histories.Message, at int64) {
	first, ok := p.places[m.Value]
	same := func(other place) bool { return other.offset == m.Offset }
	switch {
	case m.Offset == histories.Unset || ok && same(first) || slices.ContainsFunc(p.more[m.Value], same):
	case ok:
		p.more[m.Value] = append(p.more[m.Value], place{offset: m.Offset, at: at})
	default:
		p.places[m.Value] = place{offset: m.Offset, at: at}
	}
}

// of returns where a message was, beginning with where it was first known to be.
func (p *partHistory) of(value int64) []place {
	first, ok := p.places[value]
	if !ok {
		return nil
	}
	return append([]place{first}, p.more[value]...)
}

// known reports whether a history names a message that was at an offset at a time.
func (p *partHistory) known(v *recorded.Run, offset, at int64) bool {
	if p.values == nil {
		p.values = make(map[int64][]int64)
		for value := range p.places {
			for _, at := range p.of(value) {
				p.values[at.offset] = append(p.values[at.offset], value)
			}
		}
	}
	return slices.ContainsFunc(p.values[offset], func(value int64) bool { return v.SentAt(value) <= at })
}

// vanishedOf finds what vanished from each partition.
func (p *permits) vanishedOf(v *recorded.Run) map[int32]*vanished {
	parts := placesOf(v)
	newer := make(map[int]firsts)
	for i := range v.Sends {
		if s := &v.Sends[i]; s.Type == histories.OK || s.Type == histories.Weak {
			g := p.group(s.Part)
			newer[g] = append(newer[g], first{s.Call, s.Return})
		}
	}
	for _, f := range newer {
		f.sort()
	}
	all := make(map[int32]*vanished)
	for _, part := range v.Parts {
		all[part.ID] = p.vanished(v, part, parts[part.ID], laterAcks{newer[p.group(part.ID)], fullOf(v, part)})
	}
	return all
}

// laterAcks is what later acknowledgements say of earlier messages: when a message was sent, and
// acknowledged.
type laterAcks struct {
	newer firsts // in any partition of the group
	full  firsts // in the partition, as the configuration promises
}

// fullOf returns the sends of a partition that were acknowledged as the configuration promises.
func fullOf(v *recorded.Run, part *recorded.Part) (full firsts) {
	for _, i := range part.Sends {
		if s := &v.Sends[i]; s.Full() {
			full = append(full, first{s.Call, s.Return})
		}
	}
	full.sort()
	return full
}

// placesOf collects where messages were.
func placesOf(v *recorded.Run) map[int32]*partHistory {
	parts := make(map[int32]*partHistory)
	for _, p := range v.Parts {
		parts[p.ID] = &partHistory{places: make(map[int64]place), more: make(map[int64][]place), ends: make(map[int64]int64)}
	}
	read := func(r *recorded.Read) {
		p, truth := parts[r.Part], &v.Part(r.Part).Truth
		if r.F == histories.Poll && truth.Known && r.Done > truth.Began {
			return // it saw what came later than the end state
		}
		if _, ok := p.ends[r.HW]; !ok && r.F == histories.Poll && r.HW > 0 {
			p.ends[r.HW] = r.Return
		}
		for _, m := range r.Msgs {
			p.add(m, r.Return)
		}
	}
	next := 0 // sends and reads are each in the order of their completions
	for i := range v.Sends {
		s := &v.Sends[i]
		if s.Type != histories.OK && s.Type != histories.Weak {
			continue
		}
		for ; next < len(v.Reads) && v.Reads[next].Done < s.Done; next++ {
			read(&v.Reads[next])
		}
		parts[s.Part].add(histories.Message{Offset: s.Offset, Value: s.Value}, s.Return)
	}
	for ; next < len(v.Reads); next++ {
		read(&v.Reads[next])
	}
	for i := range v.Lists { // the end that a look-up stated is one like that of a poll
		l := &v.Lists[i]
		if truth := &v.Part(l.Part).Truth; l.Stamp != histories.Latest || l.Offset <= 0 || truth.Known && l.Done > truth.Began {
			continue
		}
		if at, ok := parts[l.Part].ends[l.Offset]; !ok || l.Return < at {
			parts[l.Part].ends[l.Offset] = l.Return
		}
	}
	return parts
}

// first is something at a position, and when it was first known.
type first struct{ at, known int64 }

// firsts say when the first of those beyond a position was known.
type firsts []first

// sort makes known the least of all that are not before it.
func (f firsts) sort() {
	slices.SortFunc(f, func(a, b first) int { return cmp.Compare(a.at, b.at) })
	for i := len(f) - 2; i >= 0; i-- {
		f[i].known = min(f[i].known, f[i+1].known)
	}
}

// from returns when the first was known of those at or beyond a position; Never if there is none.
func (f firsts) from(at int64) int64 {
	i, _ := slices.BinarySearchFunc(f, at, func(x first, at int64) int { return cmp.Compare(x.at, at) })
	if i == len(f) {
		return histories.Never
	}
	return f[i].known
}

// ending is what a partition holds in the end, beside what it held before.
type ending struct {
	v     *recorded.Run
	part  *recorded.Part
	was   *partHistory
	end   map[int64]int64            // value -> its first offset
	twice map[histories.Message]bool // those that are there again
	since map[int64]int64            // offset -> when the message was sent that is there
	over  map[int64]int64            // offset -> until when that may have been sent again; empty where nobody repeats
	kept  firsts                     // offsets of messages that are where they were
	laterAcks

	forced []int64 // when an operator gave up what the group had
}

// newEnding compares what a partition holds in the end with what it held. repeats: a producer may
// have sent a message again, in vain or not, until its send was over. So one that was seen before
// that may have been lost and, by chance, have got the same offset again.
func newEnding(v *recorded.Run, part *recorded.Part, was *partHistory, later laterAcks, repeats bool) *ending {
	e := &ending{
		v: v, part: part, was: was, end: make(map[int64]int64), twice: make(map[histories.Message]bool), since: make(map[int64]int64), over: make(map[int64]int64), laterAcks: later,
	}
	for _, c := range part.Truth.Chains {
		v.Each(c, func(m histories.Message, _ *recorded.Read) {
			if o, ok := e.end[m.Value]; !ok {
				e.end[m.Value] = m.Offset
			} else if o != m.Offset {
				e.twice[m] = true
			}
			if at, ok := e.since[m.Offset]; !ok || v.SentAt(m.Value) < at {
				e.since[m.Offset] = v.SentAt(m.Value)
			}
			if s := v.SendOf(m.Value); repeats && s >= 0 {
				e.over[m.Offset] = max(e.over[m.Offset], v.Sends[s].Return)
			}
		})
	}
	for value := range was.places {
		for _, at := range was.of(value) {
			if !e.holds(value, at.offset) {
				continue
			}
			if s := v.SendOf(value); repeats && s >= 0 {
				at.at = max(at.at, v.Sends[s].Return)
			}
			e.kept = append(e.kept, first{at.offset, at.at})
		}
	}
	e.kept.sort()
	members, grouped := v.Members(part), slices.Concat(slices.Collect(maps.Values(v.Events.Groups()))...)
	for i := range v.Events.Notes { // a node without a group is a controller, and speaks for all
		if n := &v.Events.Notes[i]; n.Promote != nil && n.Promote.Forced && (slices.Contains(members, n.Node()) || !slices.Contains(grouped, n.Node())) {
			e.forced = append(e.forced, n.Time)
		}
	}
	return e
}

// holds reports whether a message is at an offset in the end.
func (e *ending) holds(value, offset int64) bool {
	at, ok := e.end[value]
	return ok && (at == offset || e.twice[histories.Message{Offset: offset, Value: value}])
}

// gone describes a message that was at a place to the contract.
func (e *ending) gone(at place, sent int64) *contract.Gone {
	now, ok := e.since[at.offset]
	if !ok {
		now = histories.Never
	}
	return &contract.Gone{
		Offset: at.offset, Sent: sent, Kept: e.kept.from(at.offset + 1), Now: now, Newer: e.newer.from(at.at + contract.LastFlush), Copied: e.full.from(at.at),
	}
}

// lost is gone for a message that was sent: from where its acknowledgement put it or, if none did,
// from where it was first seen. One that was acknowledged without an offset may have been anywhere.
func (e *ending) lost(value int64) *contract.Gone {
	places := e.was.of(value)
	if len(places) == 0 {
		g := contract.At(histories.Never)
		g.Sent = e.v.SentAt(value)
		if s := e.acked(value); s != nil {
			g.By, g.Ack = s.Node, ackOf(s)
		}
		return g
	}
	if s := e.acked(value); s != nil {
		if i := slices.IndexFunc(places, func(at place) bool { return at.offset == s.Offset }); i >= 0 {
			return e.copy(value, places[i])
		}
	}
	return e.copy(value, places[0])
}

// copy is gone for one of the places at which a message was.
func (e *ending) copy(value int64, at place) *contract.Gone {
	g := e.gone(at, e.v.SentAt(value))
	if s := e.acked(value); s != nil && (s.Offset == at.offset || s.Offset == histories.Unset) {
		g.By, g.Ack = s.Node, ackOf(s)
	}
	return g
}

// ackOf returns what the acknowledgement of a send was worth.
func ackOf(s *recorded.Send) contract.Ack {
	if s.Type != histories.OK {
		return contract.AckNone
	}
	return contract.AckOf(s.Acks)
}

// acked returns the send of a message that was acknowledged, weakly or strongly; nil if it was not.
func (e *ending) acked(value int64) *recorded.Send {
	if s := e.v.SendOf(value); s >= 0 && (e.v.Sends[s].Type == histories.OK || e.v.Sends[s].Type == histories.Weak) {
		return &e.v.Sends[s]
	}
	return nil
}

// retried reports whether a message that is elsewhere in the end can have been stored more than
// once, once of them at a place. Nobody sends again what was acknowledged: so what is left then is
// an earlier attempt, which stands below, or in an older log that was promoted; see stuck, too.
func (e *ending) retried(value int64, at place) bool {
	s := e.acked(value)
	if s == nil || s.Offset != at.offset && at.at < s.Return {
		return e.v.SendOf(value) >= 0
	}
	sent, ok := e.since[at.offset]
	before := s.Call
	if s.Offset != at.offset {
		before = s.Return // a leader that was deposed may show the first attempt long after the second one
	}
	return e.end[value] < at.offset || ok && sent < before || e.stuck(s, value, at)
}

// stuck reports whether an earlier attempt of an acknowledged message may have been stored after
// the one at a place: it was on its way to a node that a fault had stopped, and an operator has
// given up later what the others had.
func (e *ending) stuck(s *recorded.Send, value int64, at place) bool {
	if !slices.ContainsFunc(e.v.Between(s.Call, s.Return), func(f histories.Strike) bool { return f.To > s.Return && e.v.Hit(e.part, &f) }) {
		return false
	}
	left := place{offset: e.end[value], at: histories.Never}
	for _, p := range e.was.of(value) {
		if p.offset == left.offset {
			left.at = p.at
		}
	}
	return e.apart([]place{at, left})
}

// excuse reports whether the contract permits a class of anomalies about what is gone.
type excuse func(class checker.Class, g *contract.Gone) bool

// loss reports whether what is gone may be lost.
func (ok excuse) loss(g *contract.Gone, acked bool) bool {
	return ok(checker.LostWrite, g) || !acked && ok(checker.RolledBackRead, g)
}

// vanished compares what was known to be in a partition with what is there in the end.
func (p *permits) vanished(v *recorded.Run, part *recorded.Part, was *partHistory, later laterAcks) *vanished {
	out := &vanished{known: part.Truth.Known, values: make(map[int64]bool), broken: make(map[int64]bool), again: make(map[int64]bool), sole: make(map[int64]bool)}
	if !out.known {
		out.kept = agreed(v, part)
		return out
	}
	repeats, _ := p.contract.Permits(checker.Duplicate)
	e := newEnding(v, part, was, later, repeats)
	out.gone, out.sent = e.lost, v.SentAt
	out.kept = func(value, offset int64) bool { return e.holds(value, offset) }
	excused := excuse(func(class checker.Class, g *contract.Gone) bool {
		ok, _ := p.contract.Covers(class, contract.Case{Group: p.group(part.ID), Part: part.ID, Seen: math.MaxInt64, Gone: g})
		return ok
	})
	all := make([]place, 0, len(was.places))
	for value := range was.places {
		if _, ok := e.end[value]; ok {
			all = append(all, out.moved(e, value, excused)...)
		} else {
			all = append(all, out.lost(e, value, excused)...)
		}
	}
	all = append(all, e.stated(excused)...)
	slices.SortFunc(all, func(a, b place) int { // all of it: the places come from maps
		if c := cmp.Or(cmp.Compare(a.offset, b.offset), cmp.Compare(a.at, b.at)); c != 0 || a.kept == b.kept {
			return c
		}
		if a.kept {
			return 1
		}
		return -1
	})
	out.ranges = ranges(all)
	return out
}

// stated returns the places of messages of which only a committed end above them tells, and that
// vanished with permission: what is there now was sent after that end was stated.
func (e *ending) stated(excused excuse) (all []place) {
	ends := slices.SortedFunc(maps.Keys(e.was.ends), func(a, b int64) int { return cmp.Or(cmp.Compare(e.was.ends[a], e.was.ends[b]), cmp.Compare(a, b)) })
	done := make(map[int64]bool)
	for _, end := range ends {
		at := e.was.ends[end]
		for o := end - 1; o >= 0 && !done[o]; o-- {
			if sent, ok := e.since[o]; ok && sent <= at {
				if e.over[o] > at {
					continue // it may have been sent again, and have come here later
				}
				break
			}
			if e.was.known(e.v, o, at) {
				continue // that message speaks for itself
			}
			below := place{offset: o, at: at}
			if !excused.loss(e.gone(below, 0), false) {
				break
			}
			done[o], all = true, append(all, below)
		}
	}
	return all
}

// apart reports whether an operator gave up what the group had between the times at which a message
// was first seen in each of several places: then it need not have been in two of them at a time.
func (e *ending) apart(places []place) bool {
	byTime := slices.SortedFunc(slices.Values(places), func(a, b place) int { return cmp.Compare(a.at, b.at) })
	for i, next := range byTime[1:] {
		if !slices.ContainsFunc(e.forced, func(at int64) bool { return at >= byTime[i].at && at <= next.at }) {
			return false
		}
	}
	return len(places) > 1
}

// lost notes what is to be said of a message that is nowhere in the end, and returns where it was.
func (out *vanished) lost(e *ending, value int64, excused excuse) []place {
	places, strong := e.was.of(value), e.v.Strong(value)
	switch {
	case e.v.SentAfter(value, e.part):
		return nil // the end state says nothing about it
	case excused.loss(e.lost(value), strong):
		out.values[value], out.sole[value] = true, e.apart(places)
	case strong:
		out.broken[value] = true
		for i := range places {
			places[i].kept = true // so that it makes no range
		}
	default:
		return nil // nothing was promised of it, and nothing follows from it
	}
	return places
}

// moved is lost for a message that is there in the end. Where messages may be stored more than
// once, one of its copies may have vanished. Without that reason, one that is not where its
// acknowledgement put it follows from no loss.
func (out *vanished) moved(e *ending, value int64, excused excuse) []place {
	places, held, lost := e.was.of(value), 0, 0
	defer func() { out.sole[value] = lost > 0 && held <= 1 && held+lost == len(places) && e.apart(places) }()
	for i := range places {
		at := &places[i]
		at.kept = true
		if e.holds(value, at.offset) {
			held++
			continue
		}
		s, g := e.acked(value), e.copy(value, *at)
		acked := s != nil && s.Type == histories.OK && s.Offset == at.offset
		if e.retried(value, *at) && excused.loss(g, acked) {
			lost++
		}
		switch {
		case e.retried(value, *at) && excused(checker.Duplicate, g) && excused.loss(g, acked):
			at.kept = false
			out.again[value] = true
		case acked:
			out.broken[value] = true
		}
	}
	return places
}

// agreed returns a function that reports whether each replica that has anything at an offset has a
// message there.
func agreed(v *recorded.Run, part *recorded.Part) func(value, offset int64) bool {
	type slot struct {
		value int64
		other bool
	}
	at := make(map[int64]slot)
	for _, c := range part.Scans {
		v.Each(c, func(m histories.Message, _ *recorded.Read) {
			s, ok := at[m.Offset]
			at[m.Offset] = slot{m.Value, s.other || ok && s.value != m.Value}
		})
	}
	return func(value, offset int64) bool { return at[offset] == slot{value: value} }
}

// ranges joins the places of vanished messages to ranges. Two belong to one range unless a message
// that was kept lies between them in offset and was there before the later of the two came: then
// the lower one's loss was over, or did not reach that far.
func ranges(all []place) []offsetRange {
	var rs []offsetRange
	var last place
	oldest := int64(math.MaxInt64) // the first time of a kept message since the last vanished one
	for _, at := range all {
		if at.kept {
			oldest = min(oldest, at.at)
			continue
		}
		if n := len(rs); n > 0 && oldest >= max(last.at, at.at) {
			rs[n-1].to = at.offset
		} else {
			rs = append(rs, offsetRange{at.offset, at.offset})
		}
		last, oldest = at, math.MaxInt64
	}
	return rs
}
