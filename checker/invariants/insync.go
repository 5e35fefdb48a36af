package invariants

import (
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/histories"
)

// These rules are for partitions with replicas in sync, and a controller that names the leader:
// those that Kafka's replication is meant to keep (KIP-101, KIP-279, KIP-497, KIP-841, KIP-966).

// assignment is who leads a partition and who is in sync, as the controllers decided it.
type assignment struct {
	version  int64
	epoch    int64
	leader   int64 // number of the node; -1: nobody
	isr      []string
	eligible []string // they may lead although they are not in sync
	unclean  int64    // the latest epoch whose leader may have lacked what was committed; 0: none
	heard    int64    // ns, when a node heard of it
}

func (a *assignment) equal(b *assignment) bool {
	return a.epoch == b.epoch && a.leader == b.leader && a.unclean == b.unclean && slices.Equal(a.isr, b.isr)
}

// voters are the nodes that an event names.
func voters(e *histories.NodeEvent) []string {
	if e.Voters == "" {
		return nil
	}
	return strings.Split(e.Voters, ",")
}

// assign notes what a node has heard of the controllers.
func (n *node) assign(e *histories.NodeEvent) {
	a := &assignment{version: e.Version, epoch: e.Epoch, leader: e.Leader, isr: voters(e), unclean: e.Unclean, heard: e.Time}
	if e.Epoch != n.epoch {
		n.remember()
		n.epoch, n.since = e.Epoch, e.Time
	}
	n.assigned, n.asked, n.replaced = a, nil, nil
	g := n.group
	if old := g.synced[e.Epoch]; old == nil || a.version > old.version {
		g.synced[e.Epoch] = a
	}
	if g.decided == nil || a.version > g.decided.version {
		n.replaced, g.decided = g.decided, a
	}
}

// ask notes whom a leader wants in sync.
func (n *node) ask(e *histories.NodeEvent) {
	n.asked = voters(e)
	for _, o := range n.group.nodes {
		if slices.Contains(n.asked, o.name) {
			o.wanted = e.Time
		}
	}
}

// Decided is the rule that the controllers decide one thing at a time: of one version there is one
// decision, its leader is in sync, and a leader's epoch never comes back.
func Decided() Rule {
	type word struct {
		group   *group
		version int64
	}
	said := make(map[word]*assignment)
	return Rule{
		Number: numberInSync, Name: "the controllers decide once who is in sync",
		on: []histories.NodeEventKind{histories.NodeAssigned, histories.NodeLed},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			a := n.assigned
			if e.Kind == histories.NodeLed {
				if a == nil || slices.Contains(a.isr, n.name) {
					return ""
				}
				return fmt.Sprintf("%s began to lead epoch %d, and is not in sync: %s are", n.name, e.Epoch, strings.Join(a.isr, ", "))
			}
			if leader := fmt.Sprint("n", a.leader); a.leader > 0 && !slices.Contains(a.isr, leader) {
				return fmt.Sprintf("%s heard that %s leads epoch %d, and is not in sync: %s are", n.name, leader, a.epoch, strings.Join(a.isr, ", "))
			}
			at := word{n.group, e.Version}
			known := said[at]
			if known == nil {
				said[at] = a
				return ""
			}
			if a.equal(known) {
				return ""
			}
			return fmt.Sprintf("%s heard as version %d that epoch %d has %s in sync; another node had heard that epoch %d has %s",
				n.name, e.Version, a.epoch, strings.Join(a.isr, ", "), known.epoch, strings.Join(known.isr, ", "))
		},
	}
}

// AllInSync is the rule that a leader commits what every replica in sync has, and only while there
// are enough of them. Those in sync are those that the controllers have decided on: a leader that
// does not know yet of one that it has asked for has to count it all the same (KIP-497).
func AllInSync(least int, durable bool) Rule {
	return Rule{
		Number: numberCopies, Name: "what is committed has its copies",
		on: []histories.NodeEventKind{histories.NodeCommitted},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			return n.undercommitted(e, least, durable)
		},
	}
}

// undercommitted returns which copies a commit lacks, "" for none.
func (n *node) undercommitted(e *histories.NodeEvent, least int, durable bool) string {
	x, said := n.at(e.End), n.group.synced[e.Epoch]
	switch {
	case n.advanced < 0:
		return fmt.Sprintf("%s committed position %d in epoch %d, after position %d", n.name, e.End, e.Epoch, e.End-n.advanced)
	case n.assigned == nil || said == nil || e.End <= n.start:
		return ""
	case x == nil:
		return fmt.Sprintf("%s committed position %d in epoch %d, and its log has no entry that ends there", n.name, e.End, e.Epoch)
	case n.assigned.epoch == e.Epoch && len(n.assigned.isr) < least:
		return fmt.Sprintf("%s committed position %d in epoch %d with %s in sync; %d replicas are wanted", n.name, e.End, e.Epoch, strings.Join(n.assigned.isr, ", "), least)
	}
	for _, o := range n.group.nodes {
		if slices.Contains(said.isr, o.name) && !o.held(anyEpoch, x, durable) && x.End > o.start {
			return fmt.Sprintf("%s committed position %d in epoch %d, and %s, which is in sync, does not have it", n.name, e.End, e.Epoch, o.name)
		}
	}
	return ""
}

// Configured is the rule that commits keep to the min.insync.replicas and the flush.messages that
// were acknowledged for their topic. It goes by the notes of the harness, and not by what the
// nodes say of their settings.
func Configured() Rule {
	return Rule{
		Number: numberSettings, Name: "a commit keeps to the settings of its topic",
		on: []histories.NodeEventKind{histories.NodeCommitted},
		broken: func(s *state, n *node, e *histories.NodeEvent) (wrong string) {
			x := n.at(e.End)
			if x == nil {
				return ""
			}
			setting := s.setting(n, x, e.Time)
			if value, ok := strings.CutPrefix(setting, "min.insync.replicas="); ok {
				least, _ := strconv.Atoi(value) // 0 after its removal
				wrong = n.undercommitted(e, min(least, len(n.group.nodes)), false)
			} else if setting == "flush.messages=1" {
				wrong = n.undercommitted(e, 0, true)
			}
			if wrong != "" {
				wrong += ", with " + setting
			}
			return wrong
		},
	}
}

// spreads is how long an acknowledged setting may take to reach the nodes of a quiet cluster.
const spreads = int64(300 * time.Millisecond)

// setting returns the setting, as name=value, that has certainly been in force for the topic of an
// entry since that was written; "" for none. A fault may keep a setting from a node, take it from
// the controllers, or leave a partition with fewer replicas than it asks for. Another node that has
// long been away does not keep the quorum from the leader, who alone goes by it.
func (s *state) setting(n *node, x *entry, now int64) string {
	i := sort.Search(len(s.settings), func(i int) bool { return s.settings[i].Time > now }) - 1
	if i < 0 || x.Topic != s.configured {
		return ""
	}
	at, quorum := s.settings[i].Time, strings.HasPrefix(s.settings[i].Setting, "min.insync.replicas=")
	if x.Time < at+spreads || s.recovered(n.group, at, now) || slices.ContainsFunc(s.strikes, func(k histories.Strike) bool {
		if k.Harm == histories.HarmMembers {
			return k.From <= now && (k.To >= at-returns || k.Err != "")
		}
		away := quorum && k.Stops() && k.From < at-hearsay && k.To > at+spreads && !slices.Contains(k.Nodes, n.name)
		return k.Name != "configure" && !away && k.From <= at+spreads && k.To >= at-hearsay
	}) {
		return ""
	}
	return s.settings[i].Setting
}

// Counted is the rule that a leader counts every replica that may be in sync by the word of the
// controllers: those that it has heard of, and those that it has asked for (KIP-497).
func Counted() Rule {
	return Rule{
		Number: numberCounted, Name: "a leader counts whoever may be in sync",
		on: []histories.NodeEventKind{histories.NodeCommitted},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			if n.assigned == nil || n.assigned.epoch != e.Epoch {
				return ""
			}
			counted := voters(e)
			for _, m := range slices.Concat(n.assigned.isr, n.asked) {
				if !slices.Contains(counted, m) {
					return fmt.Sprintf("%s committed position %d in epoch %d without counting %s, which may be in sync", n.name, e.End, e.Epoch, m)
				}
			}
			return ""
		},
	}
}

// Withdraws is the rule that a leader withdraws only a request that cannot take effect. From then
// on it does not count the follower that it has asked for, which the controllers could elect.
func Withdraws() Rule {
	type request struct {
		by        *node
		from      *assignment // what it would change
		isr       []string
		withdrawn bool
	}
	latest := make(map[*group]request)
	return Rule{
		Number: numberCounted, Name: "a leader withdraws only a request that cannot take effect",
		on: []histories.NodeEventKind{histories.NodeAsked, histories.NodeAssigned},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			g := n.group
			r := latest[g]
			switch {
			case e.Kind != histories.NodeAsked:
			case n.asked != nil:
				r = request{by: n, from: n.assigned, isr: n.asked}
			case n == r.by:
				r.withdrawn = true
			}
			if latest[g] = r; !r.withdrawn || r.from == nil {
				return ""
			}
			is := g.synced[r.from.epoch]
			for _, name := range r.isr {
				if is.version == r.from.version+1 && slices.Contains(is.isr, name) && !slices.Contains(r.from.isr, name) && !s.recovered(g, r.from.heard, e.Time) {
					delete(latest, g) // one explanation for each request
					return fmt.Sprintf("%s withdrew its request to have %s in sync in epoch %d, which the controllers granted", r.by.name, name, is.epoch)
				}
			}
			return ""
		},
	}
}

// CatchesUp is the rule that a leader has a follower join those in sync only when that has
// everything that the leader had when it began to lead: some of it may have been committed
// (KAFKA-7128).
func CatchesUp() Rule {
	return Rule{
		Number: numberInSync, Name: "who joins the replicas in sync has everything that may be committed",
		on: []histories.NodeEventKind{histories.NodeAsked},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			x := n.at(max(n.began, n.committed))
			if x == nil || n.assigned == nil || n.assigned.epoch != e.Epoch {
				return ""
			}
			for _, o := range n.group.nodes {
				if slices.Contains(n.asked, o.name) && !slices.Contains(n.assigned.isr, o.name) && !o.held(anyEpoch, x, false) && x.End > o.start {
					return fmt.Sprintf("%s asked in epoch %d to have %s in sync, which does not have the entry at position %d", n.name, e.Epoch, o.name, x.From)
				}
			}
			return ""
		},
	}
}

// Joins is the rule that a replica joins those in sync only if a leader asked for that, or by its
// election. After an unclean election all others have to join anew.
func Joins() Rule {
	return Rule{
		Number: numberJoins, Name: "a replica joins those in sync only if its leader asks",
		on: []histories.NodeEventKind{histories.NodeAssigned},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			was, is := n.replaced, n.assigned
			// A leader hears of its election before it asks for anybody.
			if was == nil || len(is.isr) < 2 || s.recovered(n.group, was.heard, e.Time) {
				return ""
			}
			for _, o := range n.group.nodes {
				if slices.Contains(is.isr, o.name) && (is.unclean > was.unclean || !slices.Contains(was.isr, o.name) && o.wanted < was.heard) {
					return fmt.Sprintf("%s heard that epoch %d has %s in sync, and its leader had not asked for that", n.name, e.Epoch, strings.Join(is.isr, ", "))
				}
			}
			return ""
		},
	}
}

// Leaves is the rule that a replica leaves those in sync only for a reason: its leader asked for
// that, a fault struck it, or the election was unclean. A move may take it out too, if least
// replicas stay. The rule is silent while faults may delay heartbeats.
func Leaves(least int) Rule {
	type member struct {
		of   *group
		name string // it may open its log only after its leader has given it up
	}
	unwanted := make(map[member]bool)
	joined := make(map[*node]int64)   // ns, when a leader asked for its last join
	restarted := make(map[*node]bool) // and has heard no decision since: it may register at any time
	return Rule{
		Number: numberLeaves, Name: "a replica leaves those in sync only for a reason",
		on: []histories.NodeEventKind{histories.NodeAssigned, histories.NodeAsked, histories.NodeOpened},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			g, was, is := n.group, n.replaced, n.assigned
			if e.Kind == histories.NodeOpened {
				restarted[n] = !n.reopened.first
				return ""
			}
			if e.Kind == histories.NodeAsked {
				for _, name := range n.replicas() {
					unwanted[member{g, name}] = unwanted[member{g, name}] || n.asked != nil && !slices.Contains(n.asked, name)
				}
				return ""
			}
			defer delete(restarted, n)
			if was == nil || e.Time >= s.over {
				return ""
			}
			recent := slices.DeleteFunc(slices.Clone(s.strikes), func(k histories.Strike) bool {
				return k.From > e.Time || k.To < e.Time-returns || delays(k) && k.To < e.Time-hearsay
			})
			moves := func(k histories.Strike) bool { return k.Harm == histories.HarmMembers }
			var dropped []string
			for _, o := range g.nodes {
				struck := func(k histories.Strike) bool { // since it last joined
					return !moves(k) && slices.Contains(k.Nodes, o.name) && (k.To >= joined[o] || k.Harm != histories.HarmNone)
				}
				switch before, now := slices.Contains(was.isr, o.name), slices.Contains(is.isr, o.name); {
				case now && !before:
					unwanted[member{g, o.name}], joined[o] = false, o.wanted
				case before && !now && !unwanted[member{g, o.name}] && !restarted[o] && !slices.ContainsFunc(recent, struck) && !s.stuck(struck, was.heard, e.Time):
					dropped = append(dropped, o.name)
				}
			}
			// Nodes may hear of several decisions at once: others may have joined before the move,
			// and left after it.
			moved := slices.ContainsFunc(recent, moves) && g.mayHaveBeen(was, is)-len(dropped) >= least
			if dropped == nil || moved || slices.ContainsFunc(recent, delays) || is.unclean != was.unclean || s.recovered(g, was.heard, e.Time) {
				return ""
			}
			return fmt.Sprintf("%s heard that epoch %d has only %s in sync, and nobody had asked to drop %s", n.name, e.Epoch, strings.Join(is.isr, ", "), strings.Join(dropped, ", "))
		},
	}
}

// stuck reports whether a decision that is heard now may answer a matching strike of long ago.
// While that was on, another node went away until lately, so the controllers may have lacked the
// majority to commit it. since is the time of the decision before.
func (s *state) stuck(matches func(histories.Strike) bool, since, now int64) bool {
	return slices.ContainsFunc(s.strikes, func(away histories.Strike) bool {
		gone := away.Stops() || away.Name == "restart" || away.Harm == histories.HarmDisk
		return gone && away.From <= now && away.To >= max(since, now-hearsay) && slices.ContainsFunc(s.strikes, func(k histories.Strike) bool {
			return matches(k) && k.From <= away.To && k.To >= max(since, away.From)
		})
	})
}

// replicas returns the nodes that have the log, and those that n has heard to be in sync.
func (n *node) replicas() (names []string) {
	if n.assigned != nil {
		names = slices.Clone(n.assigned.isr)
	}
	for _, o := range n.group.nodes {
		names = append(names, o.name)
	}
	return names
}

// mayHaveBeen returns how many replicas may have been in sync from one decision to another.
func (g *group) mayHaveBeen(was, is *assignment) int {
	names := slices.Concat(was.isr, is.isr) // also those that have not opened their logs yet
	for _, o := range g.nodes {
		if o.wanted > was.heard {
			names = append(names, o.name)
		}
	}
	slices.Sort(names)
	return len(slices.Compact(names))
}

// delays reports whether a strike may hold up what nodes send each other. One that ends processes,
// or moves leaders or replicas, does not.
func delays(k histories.Strike) bool {
	return k.Harm == histories.HarmWrites || k.Harm == histories.HarmNone && k.Name != "kill" && k.Name != "restart"
}
