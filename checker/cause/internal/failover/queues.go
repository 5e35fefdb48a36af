// This file finds the rollback of a message that a queue has lost: the restart or failover after which
// the queue went on without it. Given that, package diagnosis derives the cause as it does for a log.

package failover

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// Takeover is the point at which a node served a queue after its own restart, or in place of another.
type Takeover struct {
	evidence.LogEnd
	Previous  string            // the node that served before
	Restart   *histories.Strike // the first fault that had stopped the node; nil for a failover
	StoppedAt int64             // when Previous was stopped or replaced, in ns
	kept      *keptMessages     // nil until it is needed
}

// QueueLoss is the evidence about one message that a queue has lost.
type QueueLoss struct {
	// Write is its enqueue. If a follower forwarded it, Node is the leader and WasForwarded is set.
	Write        *recorded.Send
	WasForwarded bool
	GoneBy       int64 // see records.Index.GoneBy
	// Rollback is the takeover that lost it, or nil. MayFollowFault means that one may have.
	Rollback       *Takeover
	MayFollowFault bool
	// WasOutlived means that a node may have had it at a takeover which a later message survived.
	WasOutlived bool
	// MayBeFlushed means that such a takeover followed a power loss, and that no disk shows it unsynced since.
	MayBeFlushed bool

	suspects   []*Takeover // see suspectedTakeovers
	outlivedAt []*Takeover // those since its last delivery that a later message survived
}

// MissingAt returns a takeover by which the queue lacked the message, or nil. A node may run on after a disk
// fault, and keep the message until it restarts.
func (l *QueueLoss) MissingAt() *Takeover {
	if l.Rollback == nil {
		return nil
	}
	replacesProcess := func(t *Takeover) bool {
		return t.To >= l.Rollback.To && (t.Restart == nil || records.StopsProcess(t.Restart))
	}
	return cmp.Or(search.First(l.suspects, replacesProcess), search.First(l.outlivedAt, replacesProcess), l.Rollback)
}

// QueueLossOf returns nil for any other anomaly, and in the analysis of group IDs.
func (f *Finder) QueueLossOf(a *checker.Anomaly) *QueueLoss {
	if l := f.queueLossOf(a); l != nil && f.MayUseProof() {
		return l
	}
	return nil
}

// IsLostWhileRunning reports whether a node dropped a queue's message before any takeover.
func (f *Finder) IsLostWhileRunning(a *checker.Anomaly) bool {
	return f.IsLostWithoutFault(a) && !f.queueLossOf(a).WasOutlived && !f.wasDeposed(f.EnqueueOf(a))
}

// wasDeposed reports whether the last failover before a write had replaced the node that acknowledged it.
func (f *Finder) wasDeposed(w *recorded.Send) bool {
	last := search.Last(f.Takeovers(), func(t *Takeover) bool { return t.Restart == nil && t.To <= w.Return })
	return last != nil && last.Previous == w.Node
}

// IsLostWithoutFault reports whether no takeover is suspected of the loss of a queue's message.
func (f *Finder) IsLostWithoutFault(a *checker.Anomaly) bool {
	l := f.queueLossOf(a)
	return l != nil && !l.MayFollowFault
}

func (f *Finder) queueLossOf(a *checker.Anomaly) *QueueLoss {
	if l, known := f.queueLosses[a]; known {
		return l
	}
	w := f.EnqueueOf(a)
	if w == nil {
		return nil
	}
	l := &QueueLoss{Write: w, GoneBy: f.GoneBy(w)}
	if leader := f.leaderBehind(w); leader != w.Node {
		w.Node, l.WasForwarded = leader, w.Node != ""
	}
	l.suspects = f.suspectedTakeovers(l)
	l.Rollback, l.MayFollowFault = f.chooseRollback(l, l.suspects), len(l.suspects) > 0
	f.queueLosses[a] = l
	return l
}

// leaderBehind returns the sampled leader to which a node forwarded a write, or else that node.
func (f *Finder) leaderBehind(w *recorded.Send) string {
	before, after := f.ViewOf(w.Part).SamplesAround(w.Call, w.Return)
	mayHaveLed := slices.Contains(before.Leaders(), w.Node) || slices.Contains(after.Leaders(), w.Node)
	if before.Leader == "" || mayHaveLed || f.Run.Timeline.Separated(w.Node, before.Leader, timeline.Between(w.Call, w.Return)) {
		return w.Node
	}
	return before.Leader
}

// suspectedTakeovers follows a message from leader to leader. It returns the takeovers before the queue
// passed over it, since its last delivery. A takeover loses the newest messages, so one that kept a later
// message does not count.
func (f *Finder) suspectedTakeovers(l *QueueLoss) (suspects []*Takeover) {
	holder := l.Write.Node
	for _, t := range f.Takeovers() {
		if t.Previous != holder || t.StoppedAt > l.GoneBy || !f.follows(t, l.Write) {
			continue
		}
		holder = t.Leader
		lackedSync := fates.Of(f.Run, l.Write, t.To)[t.Leader].Fate.LackedSync() // a later write may survive by chance
		lostPower := t.Restart != nil && t.Restart.Harm == histories.HarmUnsynced
		l.MayBeFlushed = l.MayBeFlushed && !lackedSync && t.Restart != nil
		switch {
		case f.wasSkippedOnDisk(l.Write, t.StoppedAt), f.wasDroppedBefore(l.Write, t):
			return suspects
		case f.wasDelivered(l.Write, t.From):
			suspects, l.outlivedAt, l.WasOutlived = nil, nil, true
		case f.kept(t).lastSent > l.Write.Return && !lackedSync:
			l.WasOutlived, l.MayBeFlushed = true, l.MayBeFlushed || lostPower && len(suspects) == 0
			l.outlivedAt = append(l.outlivedAt, t)
		default:
			suspects = append(suspects, t)
		}
	}
	return suspects
}

// follows reports whether a takeover came after a write, or had deposed the node that acknowledged it.
func (f *Finder) follows(t *Takeover, w *recorded.Send) bool {
	if t.Restart == nil {
		return t.To > w.Return || f.Run.Timeline.Separated(t.Previous, t.Leader, timeline.Between(t.To, w.Return))
	}
	if t.Restart.To < w.Return {
		return false
	}
	return records.StartedSince(w)(t.Restart) || fates.Of(f.Run, w, t.To)[t.Leader].Fault == t.Restart
}

// chooseRollback returns the first takeover whose leader may have lacked the message. If that is an unproven
// failover, no later one may be plausible.
func (f *Finder) chooseRollback(l *QueueLoss, suspects []*Takeover) *Takeover {
	var possible []*Takeover
	for _, t := range suspects {
		inMemory := t.Restart != nil && f.WasOnlyInMemory(l.Write, t.Restart)
		isProven := inMemory || f.wasMissingAt(l.Write, &t.LogEnd)
		if isProven && len(possible) == 0 {
			return t
		}
		window := timeline.Between(l.Write.Call, t.To)
		wasDamaged := f.Run.Timeline.Any(window, timeline.On(t.Leader), records.MayCostCopy, records.StartedSince(l.Write))
		hasCopy := fates.Of(f.Run, l.Write, t.To)[t.Leader].Fate == fates.Intact
		if isProven || !hasCopy && (t.Restart == nil || wasDamaged) {
			possible = append(possible, t)
		}
	}
	switch {
	case len(suspects) == 1:
		return suspects[0]
	case len(possible) == 1, len(possible) > 1 && possible[0].Restart != nil: // the bytes that it dropped decide
		return possible[0]
	}
	return nil
}

func (f *Finder) wasDelivered(w *recorded.Send, since int64) bool {
	for d := range f.Run.Queue().Deliveries(w.Value) {
		if d.Call >= since {
			return true
		}
	}
	return false
}

// keptMessages describes the messages that Takeover.Previous acknowledged before it stopped, and that were
// delivered after the takeover.
type keptMessages struct {
	firstAck int64          // ns; histories.Never if there is none
	lastSent int64          // ns; 0 if there is none
	newest   *recorded.Send // the last to be acknowledged, or nil
}

func (f *Finder) kept(t *Takeover) *keptMessages {
	if t.kept != nil {
		return t.kept
	}
	t.kept = &keptMessages{firstAck: histories.Never}
	for _, w := range f.AcksBy(0, t.Previous, t.StoppedAt) {
		if f.wasDelivered(w, t.From) {
			*t.kept = keptMessages{min(t.kept.firstAck, w.Return), max(t.kept.lastSent, w.Call), w}
		}
	}
	return t.kept
}

// wasSkippedOnDisk reports whether no disk shows a message, although its node had written its next one by
// some time. The node had then dropped it already.
func (f *Finder) wasSkippedOnDisk(w *recorded.Send, until int64) bool {
	trace, acks := disktrace.Of(f.Run.Whole()), f.AcksBy(w.Part, w.Node, until)
	later := acks[sort.Search(len(acks), func(i int) bool { return acks[i].Return > w.Return }):]
	next := slices.IndexFunc(later, func(s *recorded.Send) bool { return s.Call > w.Return })
	if next < 0 || len(trace.Copies(w.Value, w.Call)) > 0 {
		return false
	}
	return slices.ContainsFunc(trace.Copies(later[next].Value, later[next].Call), func(c disktrace.Copy) bool {
		return c.Node == w.Node && c.Written <= until
	})
}

// wasDroppedBefore reports whether a node had dropped a message, which no disk shows, before a restart. Either
// it saved its state in a clean shutdown, or it kept older messages and went on dropping new ones for the same
// disconnected consumer.
func (f *Finder) wasDroppedBefore(w *recorded.Send, t *Takeover) bool {
	trace := disktrace.Of(f.Run.Whole())
	if t.Restart == nil || len(trace.Copies(w.Value, w.Call)) > 0 {
		return false
	}
	savedState := func(d *disktrace.Disk) bool {
		return d.Node == t.Leader && d.HasMessages() && len(d.WritesBetween(t.Restart.From, t.Restart.To)) > 0
	}
	if t.Restart.Has(histories.StopsCleanly) && slices.ContainsFunc(trace.Disks, savedState) {
		return true
	}
	acks := f.AcksBy(0, t.Leader, histories.Never)[len(f.AcksBy(0, t.Leader, t.From)):]
	if len(acks) == 0 || f.kept(t).lastSent == 0 || !f.WasSentOffline(w) {
		return false
	}
	next, period := acks[0], f.OfflinePeriodAt(w.Call)
	goneBy := period.To
	if f.Reorders() { // it may have been waiting when the consumers returned
		goneBy = max(goneBy, f.GoneBy(next))
	}
	crashedAgain := f.Run.Timeline.Any(timeline.Between(next.Return, goneBy), records.EndsProcess)
	return period.Contains(next.Call) && !crashedAgain && f.Run.Queue().FirstDelivery(next.Value) == nil
}

// Takeovers returns those of a queue, in order of time.
func (f *Finder) Takeovers() []*Takeover {
	if f.takeovers != nil {
		return f.takeovers
	}
	all := f.failovers()
	for fault := range f.Run.Timeline.All(timeline.Ever(), records.EndsProcess) {
		for _, node := range fault.Nodes {
			at := f.firstResponse(node, fault.To)
			isKnown := slices.ContainsFunc(all, func(t *Takeover) bool { return t.Restart != nil && t.Leader == node && t.To == at })
			_, after := f.ViewOf(0).SamplesAround(at, at)
			isFollower := after.Leader != "" && !slices.Contains(after.Leaders(), node)
			if at != histories.Never && !isKnown && !isFollower {
				end := evidence.LogEnd{Leader: node, Offset: histories.Unset, From: fault.To, To: at}
				all = append(all, &Takeover{LogEnd: end, Previous: node, Restart: fault, StoppedAt: fault.From})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b *Takeover) int { return cmp.Compare(a.To, b.To) })
	f.takeovers = all
	return all
}

// failovers returns the changes of a queue's leader. The start of a split brain is none, nor is an
// election after which the queue served no consumer.
func (f *Finder) failovers() []*Takeover {
	all := []*Takeover{}
	lastServed := search.Last(f.Run.Queue().Dequeues, func(d recorded.Dequeue) bool { return d.Succeeded() }).Return
	add := func(previous string, end evidence.LogEnd) {
		if end.Leader != previous && end.From < lastServed {
			all = append(all, &Takeover{LogEnd: end, Previous: previous, StoppedAt: end.From})
		}
	}
	if terms := f.ViewOf(0).Terms; len(terms) > 0 {
		previous := terms[0].Leader
		for i := 1; i < len(terms); i++ {
			isInSplit := func(s *recorded.SplitBrain) bool {
				return s.From-records.SettleTime <= terms[i].FirstSeen && (s.IsUnresolved || i+1 < len(terms) && terms[i+1].NotBefore <= s.To)
			}
			if !slices.ContainsFunc(f.SplitBrains(), isInSplit) { // there, the samples alternate between the leaders
				add(previous, *f.TakeoverIn(0, i))
				previous = terms[i].Leader
			}
		}
		return all
	}
	var last recorded.Leadership
	for i, p := range f.Run.ActingLeaders(0).Periods {
		if i > 0 && last.To <= p.From {
			add(last.Node, evidence.LogEnd{Leader: p.Node, Offset: histories.Unset, From: min(p.Since, last.To+1), To: p.From})
		}
		if p.To > last.To {
			last = p
		}
	}
	return all
}

// firstResponse returns when a node first served a request that was sent after a time, or histories.Never.
func (f *Finder) firstResponse(node string, since int64) int64 {
	first, acks, dequeues := int64(histories.Never), f.AcksBy(0, node, histories.Never), f.Run.Queue().Dequeues
	acks = acks[len(f.AcksBy(0, node, since)):]
	if i := slices.IndexFunc(acks, func(s *recorded.Send) bool { return s.Call >= since }); i >= 0 {
		first = acks[i].Return
	}
	for i := sort.Search(len(dequeues), func(i int) bool { return dequeues[i].Return > since }); i < len(dequeues) && dequeues[i].Return < first; i++ {
		if d := &dequeues[i]; d.Node == node && d.Succeeded() && d.Call >= since {
			return d.Return
		}
	}
	return first
}

// TakeoversBetween returns the takeovers that can have undone a removal before a redelivery. One does not count if
// the queue had worked off all that it restored before the next. A power loss that dropped nothing replaces no
// earlier takeover, and does not count after one that dropped data and may explain the redelivery.
func (f *Finder) TakeoversBetween(removal, again *recorded.Dequeue) (between []*Takeover) {
	for _, t := range f.Takeovers() {
		followsRemoval := t.To > removal.Return && (t.Restart == nil || t.Restart.To >= removal.Return)
		isInvolved := t.Restart == nil || t.Leader == removal.Node || t.Leader == again.Node
		if !followsRemoval || t.From > again.Return || !isInvolved {
			continue
		}
		n := len(between)
		outlivedEarlier := n > 0 && f.deliveredNewMessage(between[n-1].From, t.StoppedAt-f.OvertakingTolerance())
		switch _, droppedNothing := f.damageBefore(t); {
		case outlivedEarlier && !droppedNothing:
			between = nil
		case n > 0 && !outlivedEarlier && droppedNothing:
			if droppedData, _ := f.damageBefore(between[n-1]); droppedData {
				continue
			}
		}
		between = append(between, t)
	}
	return between
}

// damageBefore reports whether the faults before a restart dropped data, and whether they were all power losses
// that were measured to drop none.
func (f *Finder) damageBefore(t *Takeover) (droppedData, droppedNothing bool) {
	if t.Restart == nil {
		return false, false
	}
	droppedNothing = true
	for fault := range f.Run.Timeline.All(timeline.Between(t.StoppedAt, t.To), timeline.On(t.Leader), records.EndsProcess) {
		files, measured := fault.Dropped.Of(t.Leader, 0)
		droppedData = droppedData || len(files) > 0
		droppedNothing = droppedNothing && fault.Harm == histories.HarmUnsynced && measured && len(files) == 0
	}
	return droppedData, droppedNothing
}

// deliveredNewMessage reports whether a queue delivered a message that was sent in the same period.
func (f *Finder) deliveredNewMessage(from, to int64) bool {
	q := f.Run.Queue()
	for i := sort.Search(len(q.Dequeues), func(i int) bool { return q.Dequeues[i].Return >= from }); i < len(q.Dequeues) && q.Dequeues[i].Return <= to; i++ {
		if d := &q.Dequeues[i]; d.IsDelivery() && q.Enqueue(d.Value) != nil && q.Enqueue(d.Value).Call >= from {
			return true
		}
	}
	return false
}
