package invariants

import (
	"cmp"
	"fmt"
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
	// Commits is Exposure for the offsets of consumer groups, which no producer's acks decide.
	Commits Exposure
	// Chosen recognizes a leader that an operator forced, or that was elected uncleanly.
	Chosen Chooser
	// Unaware recognizes a leader that cannot know what a fault took from it, or from its voters.
	Unaware Excuse
	// Controllers are the nodes that know which topics there are, if each partition has its own log.
	Controllers []string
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
	next      int64    // ns, when the next term of the group began; 0: none did
	began     int64    // ns
	log       []*entry // what it began with
	before    *term    // the one of the group that began before it; nil: none did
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
				g.begin(&term{node: n, epoch: e.Epoch, choice: l.Chosen(s, n, e)}, e.Time)
			}
			g.latest, g.active = n.term, e.Time
			if e.Kind != histories.NodeLed && !e.Alone && l.Exposure != Uncopied {
				n.term.commit(s, e)
			} else if l.Exposure == Uncopied {
				g.inSync = max(g.inSync, n.term.copiedByAll(s, e.Time))
			}
			return l.succeed(s, n.term, e)
		},
		ended: l.ended,
	}
}

// begin notes a new term.
func (g *group) begin(t *term, at int64) {
	if g.newest != nil {
		g.newest.next = at
	}
	t.began, t.log, t.before = at, t.node.log, g.newest
	for _, n := range g.nodes {
		for _, x := range slices.Backward(n.log) {
			if x.copied || t.node.had(x) {
				break
			}
			x.missed = true
		}
	}
	if g.newest, t.node.term = t, t; t.choice != nil {
		g.chosen = append(g.chosen, t)
	}
}

// commit notes that the leader's log has its copies up to the end of an event.
func (t *term) commit(s *state, e *histories.NodeEvent) {
	g := t.node.group
	t.committed, t.counted, t.last = t.node.log[:index(t.node.log, e.End)], voters(e), e.Time
	for _, x := range slices.Backward(t.committed) {
		if x.copied && (x.lostFrom == nil || x.lostFrom == t) {
			break
		}
		if x.copied = true; x.lostFrom != nil { // a forced promote may bring an older log back
			g.share(x, *x.origin, nil)
		}
	}
	// A replaced leader that wakes up counts answers from before its pause.
	replaced := g.newest != nil && g.newest.epoch > t.epoch
	// So does one without a successor yet, although a follower has lost its copy since.
	if x := last(t.committed); x != nil {
		replaced = replaced || slices.ContainsFunc(g.nodes, func(n *node) bool { return slices.Contains(t.counted, n.name) && n.lacks(x) })
	}
	if t.counted != nil && !replaced && !slices.ContainsFunc(g.nodes, func(n *node) bool { return !slices.Contains(t.counted, n.name) && !s.moved(n, e.Time) }) {
		g.inSync = e.Time
	}
	if !slices.Contains(g.open, t) {
		g.open = append(g.open, t)
	}
}

// copiedByAll returns when the leader wrote the last entry that all replicas have, in ns. It is 0
// unless all are in sync. It stands in for their commit where a commit counts no follower.
func (t *term) copiedByAll(s *state, now int64) int64 {
	n, at := t.node, now
	if n.assigned == nil || n.assigned.epoch != t.epoch || n.group.newest != t {
		return 0
	}
	for _, o := range n.group.nodes {
		x, inSync := last(o.log), slices.Contains(n.assigned.isr, o.name)
		if !inSync && s.moved(o, now) {
			continue
		}
		if !inSync || x == nil || !has(n.log, x) {
			return 0
		}
		at = min(at, x.Time)
	}
	return at
}

// succeed compares the log of a leader with what other leaders have committed. It returns what is
// wrong, "" for nothing.
func (l *Losses) succeed(s *state, by *term, e *histories.NodeEvent) (wrong string) {
	g := by.node.group
	for _, t := range g.open {
		// A leader that was replaced, and still commits, need not have what came after it.
		if t != by && (t.epoch <= by.epoch || e.Kind == histories.NodeLed) {
			by.overtaken = by.overtaken || t.epoch > by.epoch
			wrong = cmp.Or(l.giveUp(s, t, by, e), wrong)
		}
	}
	// Only a leader with commits takes over those of another, even if retention has removed them: a
	// later loss may free their offsets again.
	g.open = slices.DeleteFunc(g.open, func(t *term) bool {
		x := last(t.committed)
		return t != by && (x == nil || has(by.committed, x) || x.End <= by.node.start && len(by.committed) > 0)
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
		n.group.share(x, *x.origin, t)
		s.lose(n.group, x, checker.Loss{Why: why, At: n.group.missedAt(x, t), Full: true})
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

// lostAt returns the earliest time at which a client can have missed what the term committed.
func (t *term) lostAt() int64 {
	if t.overtaken {
		return 0
	}
	return t.next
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
		if k := s.hurt(n, x, now, destructive()...); k != nil && (latest == nil || k.From > latest.From) {
			latest = k
		}
	}
	if latest == nil {
		return ""
	}
	return fmt.Sprintf("no disk has the message after %s [%s]", mishap(latest), latest)
}

// keeper returns a node whose disk has an entry now; nil for none. What a node has that is down
// shows when it is started again.
func (s *state) keeper(g *group, x *entry) *node {
	for _, n := range g.nodes {
		if !has(n.log, x) || n.hollow() {
			continue
		}
		next := s.next(n.name)
		if next == nil && !s.ruined(n, histories.Never) || next != nil && (next.Kind != histories.NodeOpened || next.End >= x.End) {
			return n
		}
	}
	return nil
}

// next returns what a node does next, apart from finding and flushing entries; nil for nothing.
func (s *state) next(node string) *histories.NodeEvent {
	for _, e := range s.rest.all {
		if e.Node == node && e.Kind != histories.NodeFound && e.Kind != histories.NodeFlushed {
			return e
		}
	}
	return nil
}

// hollow reports whether retention has left nothing of the node's log.
func (n *node) hollow() bool { return n.end() <= n.start }

// destructive are the harms that can take something from a log.
func destructive() []histories.Harm {
	return []histories.Harm{histories.HarmDisk, histories.HarmBits, histories.HarmUnsynced, histories.HarmWrites}
}

// damage returns the last strike with one of some harms that was on at a node within a time; nil
// for none. A flipped bit stays until the node has another disk. Failed reads damage nothing.
func (s *state) damage(node string, from, to int64, harms ...histories.Harm) *histories.Strike {
	for i := range slices.Backward(s.strikes) {
		k := &s.strikes[i]
		if k.From > to || !slices.Contains(harms, k.Harm) || k.FailsReads() || !slices.Contains(k.Nodes, node) {
			continue
		}
		if s.lasts(k, node, from) {
			return k
		}
	}
	return nil
}

// hurt is damage since an entry was written, for a node that had the entry.
func (s *state) hurt(n *node, x *entry, now int64, harms ...histories.Harm) *histories.Strike {
	if !n.everHad(x) {
		return nil
	}
	return s.damage(n.name, x.Time, now, harms...)
}

// since reports whether a strike with one of some harms has begun at a node since its log was
// opened. The events tell its effect only when the log is opened again.
func (s *state) since(n *node, now int64, harms ...histories.Harm) bool {
	k := s.damage(n.name, n.opened, now, harms...)
	return k != nil && k.From >= n.opened
}

// moved reports whether a replica was moved to another node, which deletes its log. A move that
// began before the node's start may do that after it.
func (s *state) moved(n *node, now int64) bool {
	return n.assigned != nil && s.damage(n.name, n.opened, now, histories.HarmMembers) != nil
}

// ruined reports whether a node's log may be gone since it was opened.
func (s *state) ruined(n *node, now int64) bool {
	return s.moved(n, now) || s.since(n, now, histories.HarmDisk, histories.HarmBits)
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
