package log

import (
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

const (
	// rewind is how far behind the newest known offset a process begins, and goes back to when it
	// has lost its place.
	rewind = 20
	// maxFails is after how many failed reads in a row a process has lost its place.
	maxFails = 3
	// seekShare is the share of polls that begin somewhere else than where the process stands.
	seekShare = 0.2
	// limitShare is the share of polls with a limit of their own.
	limitShare = 0.3
	// glance is the most that a poll from somewhere else returns. Readers have seen those messages,
	// and its first batches show whether it began at the right place.
	glance = 1 << 10
	// stareShare is the share of such polls whose own limit may be greater.
	stareShare = 0.01
	// strayPart is the inverse of the share of look-ups that go to a follower, if reads do.
	strayPart = 4
	// far is how far beyond the end some polls begin.
	far = 100
	// maxStamps is of how many acknowledged sends of a partition the times are remembered.
	maxStamps = 64
	// Times that are before, and after, those of all messages, by so many ms.
	longBefore, longAfter = 3_600_000, 3_600_000
)

// readers is how many times the messages of a partition are read, at most. Further processes share
// the positions: a message that was seen so often at its place tells nothing new.
const readers = 5

// reader is those processes that read a partition from one position.
type reader struct {
	number int
	part   int32
}

func readerOf(process int, part int32) reader { return reader{process % readers, part} }

// reading is where a reader stands.
type reading struct {
	next  int64 // position
	node  int   // index into the followers; moved on when a read fails
	fails int   // in a row
}

// poll reads on from where the process stands or, with Seek, sometimes from anywhere.
func (g *generator) poll(process int, part int32) histories.Op {
	op := g.ask(histories.Poll, part)
	r := g.reading(process, part)
	op.From = r.next
	if g.cfg.Seek {
		limit := Range{1, mostSize}
		if g.rng.Float64() < seekShare {
			op.From, op.Bytes = g.seek(g.parts[part]), glance
			if g.rng.Float64() >= stareShare {
				limit.Max = glance
			}
		}
		if g.rng.Float64() < limitShare {
			op.Bytes = int64(limit.draw(g.rng))
		}
	}
	if f := g.followers(part); g.cfg.FromFollower && len(f) > 0 {
		op.Node = string(f[r.node%len(f)])
	}
	if p := g.parts[part]; g.elects && p.former != "" {
		// A client that has not heard of the new leader asks the one before, which may not have
		// heard either.
		op.Node, p.former = p.former, ""
	}
	return op
}

// seek picks an offset: the start, the end, one beyond it, one inside a batch, any.
func (g *generator) seek(p *partition) int64 {
	switch g.rng.IntN(6) {
	case 0:
		return 0
	case 1:
		return p.end
	case 2:
		return p.end + 1 + g.rng.Int64N(far)
	case 3:
		return p.inside
	}
	return g.rng.Int64N(p.end + 1)
}

// reading returns where the process stands in the partition. It begins a little before the end.
func (g *generator) reading(process int, part int32) *reading {
	k := readerOf(process, part)
	r := g.reads[k]
	if r == nil {
		r = &reading{next: max(0, g.parts[part].end-rewind), node: process + int(part)}
		g.reads[k] = r
	}
	return r
}

// followers returns the nodes of the partition's group but the one that leads at first.
func (g *generator) followers(part int32) []harness.NodeID {
	if len(g.groups) == 0 {
		return nil
	}
	members := g.groups[histories.GroupOf(part, len(g.groups))]
	if len(members) < 2 {
		return members
	}
	return members[1:]
}

// observe takes the completion of a poll of a partition, of which end is the newest known offset.
// Only reads from where the reader stands move it.
func (r *reading) observe(op *histories.Op, end int64) {
	switch {
	case op.From != r.next:
	case op.Type != histories.OK:
		r.fail(end)
	default:
		r.fails = 0
		if n := len(op.Msgs); n > 0 {
			r.next = max(r.next, op.Msgs[n-1].Offset+1)
		}
	}
}

// fail moves on to the next follower, and after some failures to a place that should exist: where a
// log has lost its tail, a position may be beyond its end for good.
func (r *reading) fail(end int64) {
	r.node++
	if r.fails++; r.fails >= maxFails {
		r.fails, r.next = 0, max(0, min(r.next, end)-rewind)
	}
}

// list asks for an offset: the first, the end, or that of a time. Times are those of known
// messages, between them, before them all and after them all.
func (g *generator) list(part int32) histories.Op {
	op := g.ask(histories.List, part)
	p := g.parts[part]
	if f := g.followers(part); g.cfg.FromFollower && len(f) > 0 && g.rng.IntN(strayPart) == 0 {
		op.Node = string(f[g.rng.IntN(len(f))]) // it serves reads, but must not say where the log ends
	}
	kind := g.rng.IntN(9)
	if len(p.stamps) == 0 {
		kind %= 2
	}
	switch kind {
	case 0:
		op.Stamp = histories.Earliest
	case 1:
		op.Stamp = histories.Latest
	case 2:
		op.Stamp = p.stamps[0] - longBefore
	case 3:
		op.Stamp = slices.Max(p.stamps) + longAfter
	case 4, 5:
		op.Stamp = p.newest + 1 // such a message may still wait for its copies
	case 6:
		op.Stamp = p.stamps[g.rng.IntN(len(p.stamps))] + 1
	default:
		op.Stamp = p.stamps[g.rng.IntN(len(p.stamps))]
	}
	return op
}
