package cause

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// loss is the search for what became of one entry.
type loss struct {
	*inquiry
	*story
	claim  claim
	x      *replay.Entry
	group  *replay.Group // of x
	quorum bool          // a majority acknowledges, whatever the producer asks for
	logged bool          // the event log has the time of the acknowledgement
	fates  []fate
	next   *replay.Term // the first leader without it; nil: there is none
}

// fate is what became of the last copy of one node.
type fate struct {
	*replay.Copy
	strike *histories.Strike // that destroyed it; nil: none did
}

// gone returns from when on the copy was gone, ns.
func (f *fate) gone() int64 {
	if f.strike != nil {
		return max(f.From, f.strike.From)
	}
	return f.Until
}

// unflushed reports whether a flush would have saved the copy.
func (f *fate) unflushed() bool {
	return f.strike != nil && !f.Flushed() && (f.strike.Harm == histories.HarmUnsynced || f.strike.Harm == histories.HarmWrites)
}

// fateOf finds the strike that destroyed a copy. Events show that only when its node starts again.
func (q *inquiry) fateOf(c *replay.Copy) fate {
	var harms []histories.Harm // the likeliest first
	switch {
	case c.Ending == replay.Kept:
		harms = []histories.Harm{histories.HarmDisk}
	case c.Ending == replay.EmptyAtStart:
		harms = []histories.Harm{histories.HarmDisk, histories.HarmMembers, histories.HarmUnsynced, histories.HarmBits, histories.HarmWrites}
	case c.Ending == replay.MissingAtStart && c.Flushed():
		harms = []histories.Harm{histories.HarmBits}
	case c.Ending == replay.MissingAtStart:
		harms = []histories.Harm{histories.HarmUnsynced, histories.HarmBits, histories.HarmWrites}
	}
	for _, harm := range harms {
		if c.Flushed() && (harm == histories.HarmUnsynced || harm == histories.HarmWrites) {
			continue
		}
		k := q.firstDamage(c, harm)
		if k == nil {
			continue
		}
		if k.Has(histories.Repairs) { // blame the corruption that made the repair necessary
			k = cmp.Or(q.firstDamage(c, histories.HarmBits), k)
		}
		return fate{c, k}
	}
	return fate{Copy: c}
}

// firstDamage returns the first fault with a harm that can have destroyed a copy, or nil. A fault that
// was recorded as skipped counts only if the copy is known to be gone.
func (q *inquiry) firstDamage(c *replay.Copy, harm histories.Harm) *histories.Strike {
	faults, since := q.attempts, max(c.From, c.Opened)
	if c.Ending == replay.Kept {
		faults = q.run.Timeline
	}
	wiped := harm == histories.HarmDisk && c.Ending == replay.EmptyAtStart
	sustained := wiped || harm == histories.HarmWrites || harm == histories.HarmMembers
	effective := func(k *histories.Strike) bool { return !k.Refused() && (sustained || k.From >= since) }
	return faults.First(timeline.Between(since, c.Until), timeline.Damaging(harm), timeline.On(c.Node()), effective)
}

// fatesOf returns the fate of each node's last copy, in the order in which the nodes first had one.
func (q *inquiry) fatesOf(x *replay.Entry) (all []fate) {
	for _, c := range q.trace.Copies(x) {
		if !slices.ContainsFunc(all, func(f fate) bool { return f.Replica == c.Replica }) {
			all = append(all, q.fateOf(q.trace.CopyOn(c.Node(), x, histories.Never)))
		}
	}
	return all
}

// explain tells the story, and reports whether there is one. gone: the message is certainly gone.
func (l *loss) explain(gone bool) bool {
	l.next, l.fates = l.firstTermWithout(l.x), l.fatesOf(l.x)
	l.names(l.claim.Node)
	own := l.trace.CopyOn(l.claim.Node, l.x, l.at)
	switch {
	case own != nil && own.Ending == replay.Truncated && own.Until < l.at && (gone || l.next != nil) && l.logged:
		l.name, l.head = AnsweredBeforeStored, l.claim.Node+" acknowledged them"
		l.rest = fmt.Sprintf(", although it had truncated them at %s", seconds(own.Until))
	case l.next != nil:
		l.succeeded()
		first := l.fates[0]
		if k := first.strike; k != nil && k.Harm != histories.HarmMembers && first.Node() == l.claim.Node && l.at == first.gone() {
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
	l.names(l.next.Leader.Node)
	var own *fate // of the new leader
	if c := l.trace.CopyOn(l.next.Leader.Node, l.x, l.next.From); c != nil {
		own = new(l.fateOf(c))
	}
	decided := max(l.next.From, l.at)
	var left []string // who still had it then
	needed := false   // an unflushed copy was lost that the acknowledgement had counted on
	for i := range l.fates {
		f := &l.fates[i]
		if f.gone() > decided {
			left = append(left, f.Node())
		}
		lostUnflushed := f.gone() <= decided && f.unflushed()
		needed = needed || lostUnflushed && f.From <= l.at && l.weakFlush(f.Node()) != ""
	}
	needed = needed && l.weakAck() == "" && len(l.holders()) > 1
	how, chosen := l.rise()
	switch {
	case own != nil && own.unflushed() && (!chosen || len(left) == 0):
		l.ledOn(own, how, left)
		return
	case own != nil && own.strike == nil && own.Ending.AtStart():
		l.name = NotKnown // no fault explains what its disk did
	case len(l.fates) == 1 && l.fates[0].strike != nil:
		l.name = NeverCopied
	case needed && (!chosen || len(left) == 0):
		l.name = NeverFlushed
	case len(left) > 0 || own != nil && own.Ending == replay.Truncated:
		l.name = CutOff
	case slices.ContainsFunc(l.fates, func(f fate) bool { return f.strike == nil }):
		l.name = l.givenUp()
	default:
		l.name = AllCopiesDestroyed
	}
	l.opening()
	l.context, l.clauses = l.meanwhile(own == nil), l.endings(l.fates)
	if own == nil {
		words := fmt.Sprintf("%s, %s at %s, never had them", l.next.Leader.Node, how, seconds(l.next.From))
		l.clauses = append(l.clauses, clause{l.next.From, words})
	} else {
		l.clauses = append(l.clauses, l.without(how))
	}
}

// givenUp names the loss of copies that were gone before the next leader began, not all by faults.
func (l *loss) givenUp() string {
	if slices.ContainsFunc(l.fates, func(f fate) bool { return f.Ending == replay.Truncated }) {
		return CutOff
	}
	if slices.ContainsFunc(l.fates, func(f fate) bool { return f.Ending == replay.Removed }) {
		return RemovedByRetention
	}
	return NotKnown
}

// ledOn tells of a leader that lost its own unflushed copy. What the others had did not matter.
func (l *loss) ledOn(own *fate, how string, left []string) {
	l.name, l.head = NeverFlushed, l.claim.Node+" "+l.verb()
	told := []fate{*own}
	if first := l.fates[0]; first.Node() != own.Node() && first.strike != nil && !slices.Contains(left, first.Node()) {
		told = append(told, first) // why its writer does not lead on
	}
	l.clauses = append(l.endings(told), l.without(how))
	slices.Sort(left)
	if len(left) > 0 {
		l.aside = ", although " + text.And(left) + " still had them"
	}
}

// without says that the next leader began without an entry that it once had.
func (l *loss) without(how string) clause {
	if l.next.Leader.Node == l.x.Writer.Node && (how == leading || how == elected) {
		return clause{l.next.From, fmt.Sprintf("%s became leader again without them at %s", l.next.Leader.Node, seconds(l.next.From))}
	}
	return clause{l.next.From, fmt.Sprintf("%s was %s at %s without them", l.next.Leader.Node, how, seconds(l.next.From))}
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
		if n.Promote == nil || n.Node() != t.Leader.Node || n.Time < t.From-noted {
			continue
		}
		near := n.Time <= t.From+noted
		if n.Promote.Forced && (near && (l.group.Elects || n.Promote.Epoch == t.Epoch) || n.Promote.Epoch == t.Epoch && !l.group.Elects) {
			return "promoted by force", true
		}
		if n.Promote.Epoch == t.Epoch && (near || !l.group.Elects) && t.Epoch != l.x.Epoch {
			return "promoted", false
		}
	}
	allowed := l.setting(t.From, "unclean.leader.election.enable=true", "unclean=true")
	switch {
	case t.Unclean && allowed == "" && slices.ContainsFunc(l.run.Events.Notes, func(n histories.Noted) bool {
		return n.Promote != nil && n.Promote.Forced && n.Time >= t.From-noted && n.Time <= t.From+noted // one note for all partitions
	}):
		return "promoted by force", true
	case t.Unclean:
		// The election of the last known leader (KIP-966) is reported as unclean, but nobody chose it.
		disabled := l.setting(t.From, "unclean.leader.election.enable=false") != ""
		return "elected uncleanly" + brackets(allowed), !disabled
	case l.group.Elects:
		return elected, false
	}
	return leading, false
}

// holders returns the nodes that had the entry when the claim was made.
func (l *loss) holders() (nodes []string) {
	for _, c := range l.trace.Copies(l.x) {
		if c.From <= l.at && !slices.Contains(nodes, c.Node()) {
			nodes = append(nodes, c.Node())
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
	return "served them to a consumer"
}

// opening says what the client was told, and what that was worth.
func (l *loss) opening() {
	l.head = l.claim.Node + " " + l.verb()
	alone := len(l.holders()) == 1
	switch {
	case l.claim.f == histories.Scan, l.name == AllCopiesDestroyed: // to wait for copies would not have helped
	case l.claim.f != histories.Send && alone:
		l.head += " before replication" + brackets(l.setting(l.at, "visible=appended", "replication=async"))
	case l.claim.f != histories.Send:
	case alone:
		l.head += " with one copy" + brackets(l.alone())
	default:
		l.head += brackets(l.weakAck())
	}
}

// meanwhile names the faults that destroyed nothing, and were on between the entry and the next
// leader: the first one at a node that did not get the entry, and the last one at the writer, if
// that had not lost it. never: the next leader did not get it.
func (l *loss) meanwhile(never bool) (all []clause) {
	from, to := min(l.x.Time, l.next.From), max(l.at, l.next.From)
	lagging := func(n string) bool {
		if never {
			return n == l.next.Leader.Node
		}
		return len(l.fates) == 1 && n != l.x.Writer.Node && l.group.Replica(n) != nil
	}
	var behind, deposed *histories.Strike
	for k := range l.run.Timeline.All(timeline.Between(from, to)) {
		switch {
		case k.Harm == histories.HarmLeadership || k.Has(histories.ChangesConfig):
		case slices.ContainsFunc(l.fates, func(f fate) bool { return f.strike == k }):
		case behind == nil && slices.ContainsFunc(k.Nodes, lagging):
			behind = k
		case slices.Contains(k.Nodes, l.x.Writer.Node) && l.fates[0].gone() > to:
			deposed = k
		}
	}
	for _, k := range []*histories.Strike{behind, deposed} {
		if k != nil {
			l.blame(l.story, k)
			all = append(all, clause{k.From, describeFault(k, k.Nodes) + " at " + seconds(k.From)})
		}
	}
	return all
}

// endings says what became of the copies. Those that ended alike share a clause.
func (l *loss) endings(fates []fate) (all []clause) {
	left := slices.Clone(fates)
	slices.SortFunc(left, func(a, b fate) int { return strings.Compare(a.Node(), b.Node()) })
	for len(left) > 0 {
		first := left[0]
		alike := func(f fate) bool {
			if f.strike != nil || first.strike != nil {
				return f.strike == first.strike && f.unflushed() == first.unflushed()
			}
			return f.Ending == first.Ending && (!f.Ending.AtStart() || f.Flushed() == first.Flushed())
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
		nodes, at = append(nodes, same[i].Node()), max(at, same[i].gone())
	}
	l.names(nodes...)
	who := text.And(nodes)
	if f.strike != nil {
		l.blame(l.story, f.strike)
		at = f.strike.From
	}
	var did, then string
	switch {
	case f.unflushed() && decisive:
		did, then = describeFault(f.strike, nodes), " before they were flushed"+brackets(l.flushing(f.Node()))
	case f.unflushed():
		did, then = describeFault(f.strike, nodes), " before they were flushed"
	case f.strike != nil:
		did = describeDamage(f.strike, nodes)
	case f.Ending == replay.Kept:
		return clause{at, "they were left in the log of " + who}
	case f.Ending == replay.Truncated:
		did = who + " truncated them"
	case f.Ending == replay.Overwritten:
		did = who + " overwrote them"
	case f.Ending == replay.Removed:
		did = who + " removed them by retention"
	case f.Flushed():
		did = who + " had flushed them but restarted without them"
	default:
		did = who + " restarted without them"
	}
	return clause{at, did + " at " + seconds(at) + then}
}

// displaced tells of an entry that is gone although no leader began without it.
func (l *loss) displaced() bool {
	name := l.trace.Topics.ByID(l.x.Topic).Name
	for _, e := range l.trace.TopicChanges {
		recreates := e.Creates != 0 && e.Creates != l.x.Topic && e.Name == name
		if e.Time > l.x.Time && (recreates || e.Deletes == l.x.Topic) {
			l.remade(e)
			return true
		}
	}
	for _, y := range l.trace.Batches(l.claim.send.Part, l.claim.Offset) {
		if y.Time > l.x.Time && y.Topic == l.x.Topic && l.firstTermWithout(y) == nil {
			l.name, l.head = Overwritten, l.claim.Node+" "+l.verb()
			l.names(y.Writer.Node)
			words := y.Writer.Node + " wrote other messages in their place at " + seconds(y.Time) + ", without an election"
			l.clauses = []clause{{y.Time, words}}
			return true
		}
	}
	return false
}

// remade tells of an entry whose topic was deleted or made again.
func (l *loss) remade(e *replay.Entry) {
	l.name = Overwritten
	var all []clause
	if !slices.ContainsFunc(l.fates, func(f fate) bool { return f.strike == nil || f.gone() > e.Time }) {
		switch {
		case slices.ContainsFunc(l.fates, func(f fate) bool { return f.unflushed() && l.weakFlush(f.Node()) != "" }):
			l.name = NeverFlushed
		case len(l.fates) == 1:
			l.name = NeverCopied
		default:
			l.name = AllCopiesDestroyed
		}
		all = l.endings(l.fates)
	} else if k := l.lastWipe(e.Time); k != nil {
		l.blame(l.story, k)
		all = []clause{{k.From, describeDamage(k, k.Nodes) + " at " + seconds(k.From)}}
	}
	l.opening()
	did := "the topic was replaced by an empty one with the same name"
	if e.Creates == 0 {
		did = e.Writer.Node + " deleted the topic"
	}
	l.clauses = append(all, clause{e.Time, did + " at " + seconds(e.Time)})
}

// lastWipe returns the last fault that wiped a disk between the claim and a time, or nil.
func (l *loss) lastWipe(until int64) *histories.Strike {
	afterClaim := func(k *histories.Strike) bool { return k.From > l.at && len(k.Nodes) > 0 }
	return l.run.Timeline.Last(timeline.Until(until), timeline.Harming(histories.HarmDisk), afterClaim)
}
