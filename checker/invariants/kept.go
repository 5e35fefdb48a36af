package invariants

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// This file has the rule that decides about lost messages, in every mode. excuses.go has what
// differs between the modes.

// Exposure says who hears of a message before it has its copies.
type Exposure uint8

// Exposures.
const (
	Hidden   Exposure = iota // nobody
	Shown                    // consumers, or producers that are told that it has fewer copies
	Promised                 // every producer
	Uncopied                 // every producer, and a commit waits for no copy either
)

// Losses says how a configuration may lose a message while a disk still has it.
type Losses struct {
	Exposure Exposure
	// Chosen recognizes a leader that an operator forced, or that was elected uncleanly.
	Chosen Chooser
	// Unaware recognizes a leader that cannot know what a fault took from it, or from its voters.
	Unaware Excuse
}

// term is one time that a node leads: from its election, or from a restart.
type term struct {
	node      *node
	epoch     int64
	choice    *choice  // nil: nobody accepted a loss for it
	overtaken bool     // another node led a later epoch when it began
	committed []*entry // what it has committed with all copies, and no later leader has given up
	counted   []string // the replicas that it counted last, if it says so
	last      int64    // ns, of its last commit
}

// Kept is the rule that a committed entry is gone only if a fault destroyed every copy, or if an
// operator or an unclean election gave up the last ones. An entry is gone when a leader of its
// epoch or a later one lacks it. The losses that the rule allows are in the checker's result.
func Kept(l Losses) Rule {
	return Rule{
		Number: numberKept, Name: "a leader has every committed entry",
		on: []histories.NodeEventKind{histories.NodeLed, histories.NodeCommitted, histories.NodeInStep},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			g := n.group
			if e.Kind == histories.NodeLed || n.term == nil || n.term.epoch != e.Epoch {
				n.term = &term{node: n, epoch: e.Epoch, choice: l.Chosen(s, n, e)}
				if n.term.choice != nil {
					g.chosen = append(g.chosen, n.term)
				}
			}
			g.latest, g.active = n.term, e.Time
			if e.Kind != histories.NodeLed && !e.Alone && l.Exposure != Uncopied {
				n.term.commit(e)
			}
			return l.succeed(s, n.term, e)
		},
		ended: l.ended,
	}
}

// commit notes that the leader's log has its copies up to the end of an event.
func (t *term) commit(e *histories.NodeEvent) {
	g := t.node.group
	t.committed, t.counted, t.last = t.node.log[:index(t.node.log, e.End)], voters(e), e.Time
	for _, x := range slices.Backward(t.committed) {
		if x.copied && (x.lostFrom == nil || x.lostFrom == t) {
			break
		}
		x.copied, x.lostFrom = true, nil // a forced promote may bring an older log back
	}
	if len(t.counted) >= len(g.nodes) {
		g.inSync = e.Time
	}
	if !slices.Contains(g.open, t) {
		g.open = append(g.open, t)
	}
}

// succeed compares the log of a leader with what other leaders have committed. It returns what is
// wrong, "" for nothing.
func (l *Losses) succeed(s *state, by *term, e *histories.NodeEvent) (wrong string) {
	g := by.node.group
	g.open = slices.DeleteFunc(g.open, func(t *term) bool {
		if t == by || t.epoch > by.epoch && e.Kind != histories.NodeLed {
			return false // a leader that was replaced need not have what came after it
		}
		by.overtaken = by.overtaken || t.epoch > by.epoch
		wrong = cmp.Or(l.giveUp(s, t, by, e), wrong)
		return len(t.committed) == 0 || len(by.committed) > 0 && last(t.committed).End <= last(by.committed).End
	})
	return wrong
}

// giveUp takes from the commits of t what the leader by lacks, and judges that.
func (l *Losses) giveUp(s *state, t, by *term, e *histories.NodeEvent) (wrong string) {
	n := by.node
	kept := sort.Search(len(t.committed), func(i int) bool { return !n.had(t.committed[i]) })
	gone := t.committed[kept:]
	gone = gone[sort.Search(len(gone), func(i int) bool { return gone[i].lostFrom == nil }):]
	if len(gone) == 0 {
		t.committed = t.committed[:kept]
		return ""
	}
	x := gone[min(index(gone, n.start), len(gone)-1)] // the first one that is not too old anyway
	why := l.excuse(s, t, by, x, e.Time)
	if why == "" && t.epoch > by.epoch {
		return "" // it begins late, and has been replaced already
	}
	if t.committed = t.committed[:kept]; kept == 0 && by.choice == nil {
		n.group.chosen = nil // the group begins anew, and so do its epochs
	}
	for _, x := range gone {
		x.lostFrom = t
		s.lose(n.group, x, why, true)
	}
	if why != "" || !n.lacks(x) {
		return ""
	}
	did := "leads"
	if e.Kind == histories.NodeLed {
		did = "began to lead"
	}
	wrong = fmt.Sprintf("%s %s epoch %d without the entry at position %d, which was committed in epoch %d", n.name, did, by.epoch, x.From, t.epoch)
	if o := s.keeper(n.group, x); o != nil {
		wrong += fmt.Sprintf(" and which %s has", o.name)
	}
	return wrong
}

// excuse returns why the leader by may lack an entry that t committed, "" if it may not.
func (l *Losses) excuse(s *state, t, by *term, x *entry, now int64) string {
	if why := s.destroyed(by.node.group, x, now); why != "" {
		return why
	}
	for _, c := range slices.Backward(by.node.group.chosen) {
		// After a choice two nodes may lead for a while, and the earlier epoch loses what it commits.
		if c == by || c.epoch > t.epoch && c.choice.at <= t.last || c == t && t.overtaken {
			return c.choice.why
		}
	}
	return l.Unaware(s, t, by.node, x, now)
}

// destroyed says which fault took the last copy of an entry. "": a disk still has it, or no fault
// has struck a node that had it.
func (s *state) destroyed(g *group, x *entry, now int64) string {
	if s.keeper(g, x) != nil {
		return ""
	}
	var latest *histories.Strike
	for _, n := range g.nodes {
		if k := s.damage(n, x.Time, now); k != nil && n.everHad(x) && (latest == nil || k.From > latest.From) {
			latest = k
		}
	}
	if latest == nil {
		return ""
	}
	return fmt.Sprintf("no disk has the message after %s", latest)
}

// keeper returns a node whose disk has an entry now; nil for none. What a node has that is down
// shows when it is started again.
func (s *state) keeper(g *group, x *entry) *node {
	for _, n := range g.nodes {
		if !has(n.log, x) {
			continue
		}
		next := slices.IndexFunc(s.rest, func(e histories.NodeEvent) bool {
			return e.Node == n.name && e.Kind != histories.NodeFound && e.Kind != histories.NodeFlushed
		})
		gone := func(k histories.Strike) bool {
			return (ruins(&k) || k.Harm == histories.HarmMembers) && k.From >= n.opened && slices.Contains(k.Nodes, n.name)
		}
		if next < 0 && !slices.ContainsFunc(s.strikes, gone) || next >= 0 && (s.rest[next].Kind != histories.NodeOpened || s.rest[next].End >= x.End) {
			return n
		}
	}
	return nil
}

// ruins reports whether a strike can destroy what a disk has flushed.
func ruins(k *histories.Strike) bool {
	return k.Harm == histories.HarmDisk || k.Harm == histories.HarmBits
}

// damage returns the last strike within a time that can have taken something from the log of a
// node; nil for none. A flipped bit may be found at any later time.
func (s *state) damage(n *node, from, to int64) *histories.Strike {
	for i := range slices.Backward(s.strikes) {
		k := &s.strikes[i]
		if k.From > to || !slices.Contains(k.Nodes, n.name) || k.Healed() && k.To < from && k.Harm != histories.HarmBits {
			continue
		}
		switch k.Harm {
		case histories.HarmDisk, histories.HarmBits, histories.HarmUnsynced, histories.HarmWrites:
			return k
		default:
		}
	}
	return nil
}

// ended notes the losses that show only at the end: a log that nobody serves any more, and entries
// that never had their copies.
func (l *Losses) ended(s *state, g *group) {
	if g.latest == nil {
		return
	}
	whole := s.abandoned(g)
	for _, x := range g.entries {
		switch {
		case whole != "":
			s.lose(g, x, whole, true)
		case l.Exposure != Hidden && !x.copied && !g.latest.node.had(x) && s.disturbed(x.Time):
			s.lose(g, x, "the message did not have its copies yet, and a later leader lacked it", l.Exposure != Shown)
		}
	}
}

// abandoned says why nobody has led the log of a partition since the load ended: its copies or its
// controllers are gone. "": somebody has, it was deleted, or there is no such reason.
func (s *state) abandoned(g *group) string {
	if g.active > s.loadEnd {
		return ""
	}
	log := slices.SortedFunc(maps.Values(g.entries), func(a, b *entry) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.Time, b.Time)) })
	if len(log) < 2 || log[0].Makes == 0 || s.deleted(log[0], math.MaxInt64) {
		return ""
	}
	if why := s.destroyed(g, log[1], math.MaxInt64); why != "" {
		return why
	}
	for i := range slices.Backward(s.strikes) {
		k := &s.strikes[i]
		controller := slices.ContainsFunc(k.Nodes, func(n string) bool { return s.nodes[n] == nil })
		if ruins(k) && (controller || s.forced(k.From, math.MaxInt64) != nil) {
			return fmt.Sprintf("the controllers that knew the topic were lost with %s", k)
		}
	}
	return ""
}

// disturbed reports whether a fault or a promote can have changed the leader after a time.
func (s *state) disturbed(at int64) bool {
	return s.isOn(at-returns) || slices.ContainsFunc(s.promotes, func(p histories.Noted) bool { return p.Time >= at })
}

// losses are the allowed losses: one for each partition, epoch and reason.
type losses map[lossKey]checker.Loss

type lossKey struct {
	partition place
	epoch     int64
	why       string
}

// lose adds an entry to the allowed losses. Without a reason, it is none.
func (s *state) lose(g *group, x *entry, why string, full bool) {
	if why == "" || !x.isBatch() {
		return
	}
	key := lossKey{partitionPlace(x.NodeEvent), x.Epoch, why}
	l, ok := s.losses[key]
	if !ok {
		l = checker.Loss{Group: int(g.id), First: x.Offset, From: x.Time, Full: full, Why: why}
	}
	l.First, l.Last, l.From, l.Until = min(l.First, x.Offset), max(l.Last, x.Last), min(l.From, x.Time), max(l.Until, x.Time)
	s.losses[key] = l
}

// sorted returns the losses in the order of their times. It is never nil.
func (all losses) sorted() []checker.Loss {
	list := slices.AppendSeq([]checker.Loss{}, maps.Values(all))
	slices.SortFunc(list, func(a, b checker.Loss) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.First, b.First), cmp.Compare(a.Why, b.Why))
	})
	return list
}

// Best is the rule that a forced promote or a recovery that names nobody takes the best log that
// answered. It needs Kept, which recognizes the choice.
func Best() Rule {
	return Rule{
		Number: numberBest, Name: "a forced choice takes the best log that answered",
		on: []histories.NodeEventKind{histories.NodeLed},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			c := n.term.choice
			if c == nil || c.offered == nil {
				return ""
			}
			for _, o := range n.group.nodes {
				if x := c.offered(o); o != n && newer(x, c.took) && n.lacks(x) {
					return fmt.Sprintf("%s was chosen to lead epoch %d, and %s answered with a better log, up to position %d of epoch %d", n.name, e.Epoch, o.name, x.End, x.Epoch)
				}
			}
			return ""
		},
	}
}

// newer reports whether a log that ends with a is better than one that ends with b. nil: empty.
func newer(a, b *entry) bool {
	return a != nil && (b == nil || a.Epoch > b.Epoch || a.Epoch == b.Epoch && a.End > b.End)
}
