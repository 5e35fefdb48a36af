package invariants

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// This file lists the losses that Kept allows, for the judge.

// hasOffsets reports whether a topic has the offsets and members of consumer groups. No op of a
// history names it.
func (s *state) hasOffsets(topic uint64) bool {
	return slices.ContainsFunc(s.topics, func(t *histories.NodeEvent) bool { return t.Makes == topic && t.Name == "__consumer_offsets" })
}

// ended notes the losses that show only at the end: a topic that was made again, and entries that
// never had their copies.
func (l *Losses) ended(s *state, g *group) {
	if g.latest == nil {
		return
	}
	whole := l.replaced(s, g)
	for _, x := range g.entries {
		exposure := l.Exposure
		if s.hasOffsets(x.Topic) {
			exposure = l.Commits
		}
		switch {
		case whole != "":
			s.lose(g, x, checker.Loss{Why: whole, At: g.active, Full: true})
		case exposure != Hidden && (x.missed || !x.copied && !g.latest.node.had(x)) && x.term != nil && s.disturbed(x):
			why := "the message did not have its copies yet, and a later leader lacked it"
			s.lose(g, x, checker.Loss{Why: why, At: g.missedAt(x, x.term), Full: exposure != Shown})
		}
	}
}

// missedAt returns from when on clients can tell that a term has lost an entry. That is when the
// next term began, or earlier, when its first offset had also been given to a batch that won.
func (g *group) missedAt(x *entry, t *term) int64 {
	at, grid := t.lostAt(), g.batches[partitionPlace(x.Topic, x.Part)]
	for offset := max(0, x.Offset-g.widest); grid != nil && offset <= x.Offset; offset++ {
		for y := grid.Get(offset); y != nil; y = y.earlier {
			if twice := max(x.Time, y.Time); y != x && y.Last >= x.Offset && twice < at && g.ledWith(y, x.Time) {
				at = twice
			}
		}
	}
	return at
}

// ledWith reports whether the latest leader has an entry, or one that began after a time had it.
func (g *group) ledWith(x *entry, after int64) bool {
	for t := g.newest; t != nil && t.began > after; t = t.before {
		if has(t.log, x) {
			return true
		}
	}
	return g.latest.node.had(x)
}

// replaced says why the topic of a partition's own log had to be made again: its copies or its
// controllers were lost. "": it was not, somebody had deleted it, or there is no such reason.
func (l *Losses) replaced(s *state, g *group) string {
	var first, second *entry
	for _, x := range g.entries {
		if x.From == 0 {
			first = x
		} else if second == nil || x.Time < second.Time || x.Time == second.Time && x.From < second.From {
			second = x
		}
	}
	if first == nil || second == nil || first.Makes == 0 {
		return ""
	}
	again := slices.IndexFunc(s.topics, func(t *histories.NodeEvent) bool {
		return t.Name == first.Name && t.Makes != first.Makes && t.Time > first.Time
	})
	if again < 0 || s.deleted(first, s.topics[again].Time) {
		return ""
	}
	if why := s.destroyed(g, second, math.MaxInt64); why != "" {
		return why
	}
	since := g.active - returns // the partition went on without controllers, until they were back
	if s.forced(since, math.MaxInt64) != nil {
		since = first.Time
	}
	lost := 0
	for _, c := range l.Controllers {
		if s.damage(c, since, s.topics[again].Time, histories.HarmDisk, histories.HarmBits) != nil {
			lost++
		}
	}
	if lost < majority(l.Controllers) {
		return ""
	}
	return fmt.Sprintf("the controllers lost their disks, and with them the topic [%d of %d controllers]", lost, len(l.Controllers))
}

// disturbed reports whether a fault or a promote can have changed the leader that wrote an entry.
func (s *state) disturbed(x *entry) bool {
	from, to := min(x.Time, x.term.next), max(x.Time, x.term.next)
	if x.term.next == 0 {
		from, to = x.Time, histories.Never
	}
	return slices.ContainsFunc(s.strikes, func(k histories.Strike) bool { return k.From <= to && (!k.Healed() || k.To >= from-returns) }) ||
		slices.ContainsFunc(s.promotes, func(p histories.Noted) bool { return p.Time >= from && p.Time-noted <= to })
}

// losses are the allowed losses: one for each partition, epoch and reason.
type losses map[lossKey]checker.Loss

type lossKey struct {
	partition place
	epoch     int64
	why       string
}

// lose adds an entry to the allowed losses. Without a reason, it is none.
func (s *state) lose(g *group, x *entry, as checker.Loss) {
	if as.Why == "" || !x.isBatch() {
		return
	}
	key := lossKey{partitionPlace(x.Topic, x.Part), x.Epoch, as.Why}
	l, ok := s.losses[key]
	if !ok {
		l = as
		l.Group, l.First, l.From = int(g.id), x.Offset, x.Time
	}
	l.First, l.Last = min(l.First, x.Offset), max(l.Last, x.Last)
	l.From, l.Until, l.At = min(l.From, x.Time), max(l.Until, x.Time), min(l.At, as.At)
	s.losses[key] = l
}

// allowed returns the losses in the order of their times. It is never nil.
func (s *state) allowed(run *recorded.Run) []checker.Loss {
	list := []checker.Loss{}
	if len(s.losses) == 0 {
		return list
	}
	firsts := run.Firsts
	if run.Events.Interrupted() { // only the final reads name every partition
		firsts = nil
	}
	for key, l := range s.losses {
		if i := slices.IndexFunc(s.topics, func(t *histories.NodeEvent) bool { return t.Makes == key.partition.topic }); i >= 0 {
			of := firsts[s.topics[i].Name]
			if l.Offsets = s.hasOffsets(key.partition.topic); of == nil && !l.Offsets {
				of = firsts[""] // the run has one topic
			}
			for _, first := range slices.Compact(slices.Sorted(slices.Values(of))) {
				l.Parts = append(l.Parts, first+key.partition.part)
			}
		}
		list = append(list, l)
	}
	slices.SortFunc(list, func(a, b checker.Loss) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.First, b.First), cmp.Compare(a.Why, b.Why), slices.Compare(a.Parts, b.Parts))
	})
	return list
}
