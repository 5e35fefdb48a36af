package invariants

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories"
)

// A loss often takes three faults in a row. These rules find the first wrong step, which takes one:
// somebody relies on a copy that is not there.

// Confirmed is the rule that a copy is there when it is counted: by a follower that confirms it, or
// by its leader. durable: it has to be flushed. Other rules ask only whether a commit has enough
// copies. The node may have lost its copy since, as a confirmation takes time.
func Confirmed(durable bool) Rule {
	return Rule{
		Number: numberConfirmed, Name: "a copy that is counted is there",
		on: []histories.NodeEventKind{histories.NodeCounted},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			o, x, epoch := s.nodes[e.Voters], n.at(e.End), e.Epoch
			if o == n {
				epoch = anyEpoch // it may have voted while its disk worked
			}
			if o == nil || x == nil || x.From == 0 || x.End <= max(n.start, o.start) || o.held(epoch, x, durable) {
				return ""
			}
			how := "did not have"
			if o.held(epoch, x, false) {
				how = "had not flushed"
			}
			return fmt.Sprintf("%s counted the copy of %s up to position %d in epoch %d, and %s %s that", n.name, o.name, e.End, e.Epoch, o.name, how)
		},
	}
}

// Anew is the rule that a node which begins its log anew gives up no committed entry that comes
// after the new start. Others count on that copy. If its leader lacks one, Kept judges that.
func Anew() Rule {
	return Rule{
		Number: numberAnew, Name: "a log is begun anew only if it cannot be continued",
		on: []histories.NodeEventKind{histories.NodeBegun},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			l := n.group.leaders[n.epoch]
			if len(n.removed) == 0 || l == nil || s.spoiled(n.name, n.opened, e.Time) {
				return ""
			}
			if n.assigned != nil && n.gone != nil {
				return "" // without its tail, a partition's log may end before its start offset
			}
			lost := func(x *entry) bool { return x.committed && !has(l.log, x) }
			if x := n.removed[0]; x.committed && !slices.ContainsFunc(n.removed, lost) {
				return fmt.Sprintf("%s began its log anew at position %d, and gave up the committed entry at position %d, which its leader %s has", n.name, e.End, x.From, l.name)
			}
			return ""
		},
	}
}

// Electable is the rule that the replicas in sync and the eligible ones (KIP-966) have every
// committed entry. One that has lost some may stay until it has registered again. Kept judges the
// last replica in sync, and a leader that lacks something. The rule is silent about a flipped bit,
// which may look like a torn write. It is also silent for a while after a recovery.
func Electable() Rule {
	latest := make(map[*group]*standing)
	return Rule{
		Number: numberElectable, Name: "who may be elected has every committed entry",
		on: []histories.NodeEventKind{histories.NodeLed, histories.NodeCommitted, histories.NodeAssigned, histories.NodeEligible},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			g := n.group
			if latest[g] == nil {
				latest[g] = new(standing)
			}
			c, a := latest[g], g.decided
			c.take(n, e)
			if a == nil || c.entry == nil || a.unclean > c.epoch || e.Kind == histories.NodeLed {
				return ""
			}
			for _, o := range g.nodes {
				how := "eligible"
				switch {
				case slices.Contains(a.eligible, o.name):
				case e.Kind == histories.NodeAssigned && len(a.isr) > 1 && slices.Contains(a.isr, o.name):
					how = "in sync" // AllInSync judges their commits
				default:
					continue
				}
				if s.unfit(o, c.entry, e.Time) {
					return fmt.Sprintf("%s is %s in epoch %d without the entry at position %d, which was committed in epoch %d", o.name, how, a.epoch, c.entry.From, c.epoch)
				}
			}
			return ""
		},
	}
}

// standing is the last commit of a partition.
type standing struct {
	entry *entry // nil: none, or a later leader lacks it
	epoch int64  // in which it was committed
	led   int64  // the highest epoch that a node began to lead
}

// take notes a new leader or a commit. A leader that was replaced does not count.
func (c *standing) take(n *node, e *histories.NodeEvent) {
	switch {
	case e.Epoch < c.led:
	case e.Kind == histories.NodeCommitted:
		c.entry, c.epoch = n.at(e.End), e.Epoch
	case e.Kind == histories.NodeLed:
		if c.led = e.Epoch; c.entry != nil && !has(n.log, c.entry) {
			c.entry = nil
		}
	}
}

// unfit reports whether a replica lacks a committed entry, and the controllers can know that.
func (s *state) unfit(n *node, x *entry, now int64) bool {
	if !n.lacks(x) || !x.isBatch() || n.group.outdated(x) || s.recovered(n.group, min(x.Time, n.group.decided.heard), now+returns) {
		return false
	}
	registered := n.assigned != nil && n.assigned.heard > n.opened // only then it hears decisions
	return !n.everHad(x) || registered && n.reopened.kept < x.End && !s.struck([]string{n.name}, n.reopened.before, now, histories.HarmBits)
}

// outdated reports whether some node has removed an entry as too old.
func (g *group) outdated(x *entry) bool {
	return slices.ContainsFunc(g.nodes, func(n *node) bool { return x.End <= n.start })
}

// soundName is the name of a rule that has one form for each mode.
const soundName = "a node that calls its log sound has what it confirmed"

// Clean is the rule that a replica registers as whole only if it has every entry that a commit
// counted it for. Once it has registered, Electable judges what it lacks. A flipped bit may look
// like a torn write, and a move or a wipe takes the whole replica.
func Clean() Rule {
	counted := make(map[*node]*entry)
	return Rule{
		Number: numberSound, Name: soundName,
		on: []histories.NodeEventKind{histories.NodeCommitted, histories.NodeAssigned, histories.NodeCut, histories.NodeBegun, histories.NodeSound},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			if e.Kind == histories.NodeCommitted {
				x := n.at(e.End)
				for name := range strings.SplitSeq(e.Voters, ",") {
					if o := s.nodes[name]; o != nil && x != nil && has(o.log, x) {
						counted[o] = x
					}
				}
				return ""
			}
			x := counted[n]
			if x == nil || !n.lacks(x) {
				return ""
			}
			delete(counted, n)
			self := []string{n.name}
			if e.Kind != histories.NodeSound || n.reopened.spare || n.group.outdated(x) ||
				s.struck(self, x.Time, e.Time, histories.HarmDisk, histories.HarmBits) || s.struck(self, 0, e.Time, histories.HarmMembers) {
				return ""
			}
			return fmt.Sprintf("%s came back as a whole replica without the entry at position %d, which was committed with its copy", n.name, x.From)
		},
	}
}

// debt is the last committed entry that a node lost at a restart.
type debt struct {
	entry  *entry
	hidden bool // a flipped bit may look like a torn write, and the node has not noticed anything
}

// Doubts is the rule that a node which came back without committed entries stays in doubt, or
// joining, until it has them again. Further restarts change nothing. durable: only flushed entries
// were confirmed. The doubt may end if the node leads, or if its leader lacks them too: Kept judges
// that, and this rule needs it.
func Doubts(durable bool) Rule {
	debts := make(map[*node]debt)
	return Rule{
		Number: numberSound, Name: soundName,
		on: []histories.NodeEventKind{histories.NodeOpened, histories.NodeRecorded, histories.NodeLed, histories.NodeSound},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			d := debts[n]
			switch {
			case e.Kind == histories.NodeOpened:
				if x := n.forgot(durable); x != nil && (d.entry == nil || x.End > d.entry.End) {
					d = debt{x, s.struck([]string{n.name}, n.reopened.before, e.Time, histories.HarmBits)}
				}
			case e.Kind == histories.NodeSound:
				delete(debts, n)
				return s.owes(n, d, e)
			case e.Kind == histories.NodeLed, e.Leading && !e.Joining:
				d = debt{}
			}
			d.hidden = d.hidden && !n.joining
			debts[n] = d
			return ""
		},
	}
}

// Proves is the rule that a node which lost power while it wrote stays in doubt until others have
// shown that it lacks nothing. A follower needs a leader that is not in doubt. A leader that leads
// on must hear from at least one other holder of each entry, which has so many copies. Use the rule
// only where nodes confirm entries before they flush them, and together with Kept.
func Proves(copies int) Rule {
	since := make(map[*node]int64) // ns, of the power loss
	// asks is from when (ns) answers count. A node that still checks its log does not report that its
	// doubt has ended. After a clean stop, its next process does.
	asks := make(map[*node]int64)
	return Rule{
		Number: numberSound, Name: soundName,
		on: []histories.NodeEventKind{histories.NodeOpened, histories.NodeSound},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			began, doubts := since[n]
			if e.Kind == histories.NodeOpened {
				if !doubts || !s.stopped(n, e.Time) || s.interrupted(n) != nil {
					asks[n] = n.opened
				}
				if k := s.damage(n.name, n.reopened.before, e.Time, histories.HarmDisk); k != nil && k.From >= n.reopened.before {
					delete(since, n)
				} else if k := s.interrupted(n); !doubts && k != nil {
					since[n] = k.From
				}
				return ""
			}
			delete(since, n)
			if !doubts || s.struck(n.group.names(), began, e.Time, histories.HarmDisk) {
				return "" // a group without disks begins anew
			}
			l := n.group.leaders[e.Epoch]
			if from, ok := since[l]; ok && from <= asks[n] {
				return fmt.Sprintf("%s is not in doubt after a power loss, though its leader %s still is", n.name, l.name)
			}
			if p := s.promoted(n.group.id, e.Epoch, e.Time); l != n || !n.resumes || p != nil && p.Time >= asks[n] {
				return ""
			}
			if away := s.away(n.group, asks[n], e.Time+noted); len(away) >= max(1, copies-1) {
				return fmt.Sprintf("%s is not in doubt after a power loss, and has not heard from %s since", n.name, strings.Join(away, ", "))
			}
			if copies == 1 { // no follower had confirmed what it has
				return ""
			}
			return n.outrun(e)
		},
	}
}

// outrun returns why a leader must not call its log sound, "" if it may: it has lost a committed
// entry of its epoch, and every other node that ever had the entry still has it. Enough answers
// include one of them.
func (n *node) outrun(e *histories.NodeEvent) string {
	x, holder := n.forgot(false), ""
	if x == nil || x.Epoch != e.Epoch || !n.lacks(x) || n.group.outdated(x) {
		return ""
	}
	for _, o := range n.group.nodes {
		if has(o.log, x) {
			holder = o.name
		} else if o != n && o.everHad(x) {
			return ""
		}
	}
	if holder == "" {
		return ""
	}
	return fmt.Sprintf("%s is not in doubt after a power loss, and has lost the committed entry at position %d, which %s has", n.name, x.From, holder)
}

// interrupted returns the power loss that ended a node's last process after that had written; nil
// if there was none, or the node may have been stopped cleanly before.
func (s *state) interrupted(n *node) *histories.Strike {
	began := n.reopened.before
	k := s.damage(n.name, began, n.opened, histories.HarmUnsynced)
	if k == nil || k.Missed || k.From <= began || n.grown <= began || s.stopped(n, k.From) {
		return nil
	}
	return k
}

// stopped reports whether a node's last process was told to stop cleanly, until a time in ns.
func (s *state) stopped(n *node, until int64) bool {
	return slices.ContainsFunc(s.strikes, func(k histories.Strike) bool {
		return k.Name == "restart" && k.From >= n.reopened.before && k.From <= until && slices.Contains(k.Nodes, n.name)
	})
}

// away returns the nodes of a group that were down or frozen for all of a time.
func (s *state) away(g *group, from, to int64) (names []string) {
	for _, o := range g.nodes {
		if o.heard <= from && slices.ContainsFunc(s.strikes, func(k histories.Strike) bool {
			return k.Stops() && !k.Missed && k.From <= from && k.To >= to && o.opened <= k.From && slices.Contains(k.Nodes, o.name)
		}) {
			names = append(names, o.name)
		}
	}
	return names
}

// forgot returns the last entry with all its copies that a node lost at its start; nil for none.
func (n *node) forgot(flushed bool) *entry {
	if n.reopened.kept >= n.reopened.end {
		return nil
	}
	for _, x := range slices.Backward(n.gone) {
		if x.copied && (!flushed || x.End <= n.goneFlushed) {
			return x
		}
	}
	return nil
}

// owes returns why a node with a debt must not call its log sound, "" if it may.
func (s *state) owes(n *node, d debt, e *histories.NodeEvent) string {
	x, l := d.entry, n.group.leaders[e.Epoch]
	if x == nil || d.hidden || !n.lacks(x) || x.lostFrom != nil || x.Epoch > e.Epoch || l == nil || !has(l.log, x) {
		return ""
	}
	if n.group.outdated(x) || s.forced(x.Time, e.Time+promoteTime) != nil {
		return ""
	}
	return fmt.Sprintf("%s is not in doubt in epoch %d, and has lost the committed entry at position %d, which its leader %s has", n.name, e.Epoch, x.From, l.name)
}
