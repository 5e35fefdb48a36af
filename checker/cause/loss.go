package cause

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/histories"
)

// loss is the search for what became of one entry.
type loss struct {
	*inquiry
	*story
	claim  claim
	x      *entry
	logged bool // the event log has the time of the acknowledgement
	fates  []fate
	next   *term // the first leader without it; nil: there is none
}

// fate is what became of the last copy of one node.
type fate struct {
	*held
	strike *histories.Strike // that destroyed it; nil: none did
	number int               // of the strike
}

// gone returns from when on the copy was gone, ns.
func (f *fate) gone() int64 {
	if f.strike != nil {
		return max(f.from, f.strike.From)
	}
	return f.until
}

// unflushed reports whether a flush would have saved the copy.
func (f *fate) unflushed() bool {
	return f.strike != nil && !f.flushed && (f.strike.Harm == histories.HarmUnsynced || f.strike.Harm == histories.HarmWrites)
}

// fateOf finds the strike that destroyed a copy. Events show that only when its node starts again.
func (q *inquiry) fateOf(c *held) fate {
	var harms []histories.Harm // the likeliest first
	switch {
	case c.ending == kept:
		harms = []histories.Harm{histories.HarmDisk}
	case c.ending == emptied:
		harms = []histories.Harm{histories.HarmDisk, histories.HarmMembers, histories.HarmUnsynced, histories.HarmBits, histories.HarmWrites}
	case c.ending == reopened && c.flushed:
		harms = []histories.Harm{histories.HarmBits}
	case c.ending == reopened:
		harms = []histories.Harm{histories.HarmUnsynced, histories.HarmBits, histories.HarmWrites}
	}
	for _, harm := range harms {
		if c.flushed && (harm == histories.HarmUnsynced || harm == histories.HarmWrites) {
			continue
		}
		if i := q.damage(c, harm); i >= 0 {
			if flip := q.damage(c, histories.HarmBits); flip >= 0 && q.run.Events.Strikes[i].Name == "repair" {
				i = flip
			}
			return fate{c, &q.run.Events.Strikes[i], i}
		}
	}
	return fate{held: c}
}

// damage returns the place of the first strike with a harm that can have ended a copy; -1 for none.
func (q *inquiry) damage(c *held, harm histories.Harm) int {
	since := max(c.from, c.opened)
	return slices.IndexFunc(q.run.Events.Strikes, func(k histories.Strike) bool {
		if k.Harm != harm || k.FailsReads() || k.Refused() || k.Missed && c.ending == kept || k.From > c.until || !slices.Contains(k.Nodes, c.node) {
			return false
		}
		lasts := harm == histories.HarmWrites || harm == histories.HarmMembers || harm == histories.HarmDisk && c.ending == emptied
		return k.From >= since || lasts && k.To >= since
	})
}

// explain tells the story, and reports whether there is one. gone: the message is certainly gone.
func (l *loss) explain(gone bool) bool {
	l.next = l.x.successor()
	for _, c := range l.x.lastCopies() {
		l.fates = append(l.fates, l.fateOf(c))
	}
	l.names(l.claim.node)
	own := l.x.copyOf(l.claim.node, l.at)
	switch {
	case own != nil && own.ending == cut && own.until < l.at && (gone || l.next != nil) && l.logged:
		l.name, l.head = AnsweredBeforeStored, l.claim.node+" acknowledged them"
		l.rest = fmt.Sprintf(", although it had cut them off its log at %s", seconds(own.until))
	case l.next != nil:
		l.succeeded()
		if k := l.fates[0].strike; k != nil && k.Harm != histories.HarmMembers && l.fates[0].node == l.claim.node && l.at == l.fates[0].gone() {
			l.at = k.From // a strike is recorded a moment before it ends the node
		}
	case gone:
		return l.displaced()
	default:
		return false
	}
	return true
}

// succeeded tells of an entry that a later leader lacked.
func (l *loss) succeeded() {
	l.names(l.next.Node)
	var own *fate // of the new leader
	if c := l.x.copyOf(l.next.Node, l.next.Time); c != nil {
		own = new(l.fateOf(c))
	}
	decided := max(l.next.Time, l.at)
	var left []string // who still had it then
	needed := false   // an unflushed copy was lost that the acknowledgement had counted on
	for i := range l.fates {
		f := &l.fates[i]
		if f.gone() > decided {
			left = append(left, f.node)
		}
		needed = needed || f.gone() <= decided && f.unflushed() && f.from <= l.at && l.weakFlush(f.node) != "" && l.weakAck() == "" && len(l.holders()) > 1
	}
	how, chosen := l.rise()
	switch {
	case own != nil && own.unflushed() && (!chosen || len(left) == 0):
		l.ledOn(own, how, left)
		return
	case own != nil && own.strike == nil && (own.ending == reopened || own.ending == emptied):
		l.name = NotKnown // no fault explains what its disk did
	case len(l.fates) == 1 && l.fates[0].strike != nil:
		l.name = NeverCopied
	case needed && (!chosen || len(left) == 0):
		l.name = NeverFlushed
	case len(left) > 0 || own != nil && own.ending == cut:
		l.name = CutOff
	case slices.ContainsFunc(l.fates, func(f fate) bool { return f.strike == nil }):
		l.name = l.givenUp()
	default:
		l.name = AllCopiesDestroyed
	}
	l.opening()
	l.context, l.clauses = l.meanwhile(own == nil), l.endings(l.fates)
	if own == nil {
		l.clauses = append(l.clauses, clause{l.next.Time, fmt.Sprintf("%s, %s at %s, never had them", l.next.Node, how, seconds(l.next.Time))})
	} else {
		l.clauses = append(l.clauses, l.without(how))
	}
}

// givenUp names the loss of copies that were gone before the next leader began, not all by faults.
func (l *loss) givenUp() string {
	if slices.ContainsFunc(l.fates, func(f fate) bool { return f.ending == cut }) {
		return CutOff
	}
	if slices.ContainsFunc(l.fates, func(f fate) bool { return f.ending == removed }) {
		return RemovedByRetention
	}
	return NotKnown
}

// ledOn tells of a leader that lost its own unflushed copy. What the others had did not matter.
func (l *loss) ledOn(own *fate, how string, left []string) {
	l.name, l.head = NeverFlushed, l.claim.node+" "+l.verb()
	told := []fate{*own}
	if first := l.fates[0]; first.node != own.node && first.strike != nil && !slices.Contains(left, first.node) {
		told = append(told, first) // why its writer does not lead on
	}
	l.clauses = append(l.endings(told), l.without(how))
	slices.Sort(left)
	if len(left) > 0 {
		l.aside = ", although " + list(left) + " still had them"
	}
}

// without says that the next leader began without an entry that it once had.
func (l *loss) without(how string) clause {
	if l.next.Node == l.x.Node && (how == leading || how == elected) {
		return clause{l.next.Time, fmt.Sprintf("%s led again without them at %s", l.next.Node, seconds(l.next.Time))}
	}
	return clause{l.next.Time, fmt.Sprintf("%s was %s at %s without them", l.next.Node, how, seconds(l.next.Time))}
}

// The ordinary ways to become the leader.
const leading, elected = "made leader", "elected"

// noted is how long before or after its effect an operator's act may be noted, ns.
const noted = int64(2 * time.Second)

// rise says how the next leader became that, and whether somebody accepted a loss for it.
func (l *loss) rise() (how string, chosen bool) {
	t := l.next
	for i := range l.run.Events.Notes {
		n := &l.run.Events.Notes[i]
		if n.Promote == nil || n.Node() != t.Node || n.Time < t.Time-noted {
			continue
		}
		near := n.Time <= t.Time+noted
		if n.Promote.Forced && (near && (l.x.log.elects || n.Promote.Epoch == t.Epoch) || n.Promote.Epoch == t.Epoch && !l.x.log.elects) {
			return "promoted by force", true
		}
		if n.Promote.Epoch == t.Epoch && (near || !l.x.log.elects) && t.Epoch != l.x.Epoch {
			return "promoted", false
		}
	}
	allowed := l.setting(t.Time, "unclean.leader.election.enable=true", "unclean=true")
	switch {
	case t.unclean && allowed == "" && slices.ContainsFunc(l.run.Events.Notes, func(n histories.Noted) bool {
		return n.Promote != nil && n.Promote.Forced && n.Time >= t.Time-noted && n.Time <= t.Time+noted // one note for all partitions
	}):
		return "promoted by force", true
	case t.unclean:
		return "elected uncleanly" + brackets(allowed), true
	case l.x.log.elects:
		return elected, false
	}
	return leading, false
}

// holders returns the nodes that had the entry when the claim was made.
func (l *loss) holders() (nodes []string) {
	for _, c := range l.x.copies {
		if c.from <= l.at && !slices.Contains(nodes, c.node) {
			nodes = append(nodes, c.node)
		}
	}
	return nodes
}

func (l *loss) verb() string {
	switch l.claim.f {
	case histories.Send:
		return "acknowledged them"
	case histories.Scan:
		return "stored them"
	}
	return "showed them to a reader"
}

// opening says what the client was told, and what that was worth.
func (l *loss) opening() {
	l.head = l.claim.node + " " + l.verb()
	alone := len(l.holders()) == 1
	switch {
	case l.claim.f == histories.Scan, l.name == AllCopiesDestroyed: // to wait for copies would not have helped
	case l.claim.f != histories.Send && alone:
		l.head += " before any copy" + brackets(l.setting(l.at, "visible=appended", "replication=async"))
	case l.claim.f != histories.Send:
	case alone:
		l.head += " alone" + brackets(l.alone())
	default:
		l.head += brackets(l.weakAck())
	}
}

// meanwhile names the faults that destroyed nothing, and were on between the entry and the next
// leader: the first one at a node that did not get the entry, and the last one at the writer, if
// that had not lost it. never: the next leader did not get it.
func (l *loss) meanwhile(never bool) (all []clause) {
	from, to := min(l.x.Time, l.next.Time), max(l.at, l.next.Time)
	var behind, deposed []int
	for i := range l.run.Events.Strikes {
		k := &l.run.Events.Strikes[i]
		if k.Missed || k.From > to || k.To < from || k.Harm == histories.HarmLeadership || k.Name == "configure" ||
			slices.ContainsFunc(l.fates, func(f fate) bool { return f.strike == k }) {
			continue
		}
		other := func(n string) bool { return n != l.x.Node && l.x.log.replicas[n] != nil }
		if len(behind) == 0 && (never && slices.Contains(k.Nodes, l.next.Node) || len(l.fates) == 1 && !never && slices.ContainsFunc(k.Nodes, other)) {
			behind = []int{i}
		} else if slices.Contains(k.Nodes, l.x.Node) && l.fates[0].gone() > to {
			deposed = []int{i}
		}
	}
	for _, i := range append(behind, deposed...) {
		k := &l.run.Events.Strikes[i]
		l.blames(i, k)
		all = append(all, clause{k.From, struck(k, k.Nodes) + " at " + seconds(k.From)})
	}
	return all
}

// endings says what became of the copies. Those that ended alike share a clause.
func (l *loss) endings(fates []fate) (all []clause) {
	left := slices.Clone(fates)
	slices.SortFunc(left, func(a, b fate) int { return strings.Compare(a.node, b.node) })
	for len(left) > 0 {
		first := left[0]
		alike := func(f fate) bool {
			if f.strike != nil || first.strike != nil {
				return f.strike == first.strike && f.unflushed() == first.unflushed()
			}
			started := f.ending == reopened || f.ending == emptied
			return f.ending == first.ending && (!started || f.flushed == first.flushed)
		}
		same := slices.DeleteFunc(slices.Clone(left), func(f fate) bool { return !alike(f) })
		all, left = append(all, l.ending(same, l.name == NeverFlushed)), slices.DeleteFunc(left, alike)
	}
	return all
}

// ending says what became of copies that ended alike. decisive: their flush is what mattered.
func (l *loss) ending(same []fate, decisive bool) clause {
	var nodes []string
	f, at := &same[0], int64(0)
	for i := range same {
		nodes, at = append(nodes, same[i].node), max(at, same[i].gone())
	}
	l.names(nodes...)
	who := list(nodes)
	if f.strike != nil {
		l.blames(f.number, f.strike)
		at = f.strike.From
	}
	var did, then string
	switch {
	case f.unflushed() && decisive:
		did, then = struck(f.strike, nodes), " before they were flushed"+brackets(l.flushing(f.node))
	case f.unflushed():
		did, then = struck(f.strike, nodes), " before they were flushed"
	case f.strike != nil:
		did = destroyed(f.strike, nodes)
	case f.ending == kept:
		return clause{at, "they were left in the log of " + who}
	case f.ending == cut:
		did = who + " cut them off"
	case f.ending == replaced:
		did = who + " wrote over them"
	case f.ending == removed:
		did = who + " removed them as too old"
	case f.flushed:
		did = who + " had flushed them but started without them"
	default:
		did = who + " started without them"
	}
	return clause{at, did + " at " + seconds(at) + then}
}

// destroyed says how a strike took the copies of some nodes.
func destroyed(k *histories.Strike, nodes []string) string {
	thing, done := "replica", "told to move"
	switch k.Harm {
	case histories.HarmDisk:
		thing, done = "disk", "wiped"
	case histories.HarmBits:
		if thing, done = "log", "corrupted"; k.Shape == "state" {
			thing, done = "state file", "lost"
		} else if k.Shape == "backup" {
			thing, done = "disk", "set back"
		}
	}
	if len(nodes) > 1 {
		return fmt.Sprintf("the %ss of %s were %s", thing, list(nodes), done)
	}
	return fmt.Sprintf("%s's %s was %s", nodes[0], thing, done)
}

// displaced tells of an entry that is gone although no leader began without it.
func (l *loss) displaced() bool {
	if i := slices.IndexFunc(l.logs.changes, func(e *histories.NodeEvent) bool {
		return e.Time > l.x.Time && e.Makes != l.x.Topic && (e.Deletes == l.x.Topic || e.Makes != 0 && e.Name == l.logs.names[l.x.Topic])
	}); i >= 0 {
		l.remade(l.logs.changes[i])
		return true
	}
	for _, y := range l.entriesAt(l.claim.send.Part, l.claim.offset) {
		if y.Time > l.x.Time && y.Topic == l.x.Topic && y.successor() == nil {
			l.name, l.head = Overwritten, l.claim.node+" "+l.verb()
			l.names(y.Node)
			l.clauses = []clause{{y.Time, y.Node + " wrote other messages in their place at " + seconds(y.Time) + ", without an election"}}
			return true
		}
	}
	return false
}

// remade tells of an entry whose topic was deleted or made again.
func (l *loss) remade(e *histories.NodeEvent) {
	l.name = Overwritten
	var all []clause
	if !slices.ContainsFunc(l.fates, func(f fate) bool { return f.strike == nil || f.gone() > e.Time }) {
		switch {
		case slices.ContainsFunc(l.fates, func(f fate) bool { return f.unflushed() && l.weakFlush(f.node) != "" }):
			l.name = NeverFlushed
		case len(l.fates) == 1:
			l.name = NeverCopied
		default:
			l.name = AllCopiesDestroyed
		}
		all = l.endings(l.fates)
	} else if i := l.lastWipe(e.Time); i >= 0 {
		k := &l.run.Events.Strikes[i]
		l.blames(i, k)
		all = []clause{{k.From, destroyed(k, k.Nodes) + " at " + seconds(k.From)}}
	}
	l.opening()
	did := "a new, empty topic of that name took the old one's place"
	if e.Makes == 0 {
		did = e.Node + " deleted the topic"
	}
	l.clauses = append(all, clause{e.Time, did + " at " + seconds(e.Time)})
}

// lastWipe returns the place of the last strike that wiped a disk between the claim and a time; -1
// for none.
func (l *loss) lastWipe(until int64) int {
	for i, k := range slices.Backward(l.run.Events.Strikes) {
		if !k.Missed && k.Harm == histories.HarmDisk && k.From > l.at && k.From <= until && len(k.Nodes) > 0 {
			return i
		}
	}
	return -1
}
