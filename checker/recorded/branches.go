package recorded

// This file decides which of several records at a removed offset was there last. The responses prove
// that the others were lost.
//
// The latest response about the offset does not tell, because a deposed leader can acknowledge an
// offset after its successor did. But by Raft's Log Matching property, a record lasts at least as
// long as any that follows it in the same log. So the search visits the offsets in descending order,
// and passes each record's lifetime on to the earlier records of the same read or branch. A second
// pass ascends, because a branch that lost one offset is in doubt at all higher ones.

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// maxAlternationGap is a pause, in ns, between a node's acknowledgements. If two nodes alternate
// faster than that, and their epochs were not observed, one of them is taken for a deposed leader.
const maxAlternationGap = int64(1e9)

// branch is a sequence of acknowledgements by one node, with no sign that its log was truncated
// between them. Its times are history indexes.
type branch struct {
	from, to   int64     // the first and the last acknowledgement
	previous   int64     // the first acknowledgement of the branch that began before it, on any node
	peaks      []*Send   // the acknowledgements that raised its highest offset
	lastsUntil int64     // the lifetime of its records below those visited so far
	lostTo     *sighting // in the ascending pass, the winner of the highest offset that it has lost so far
}

func (b *branch) top() *Send { return b.peaks[len(b.peaks)-1] }

func (b *branch) node() string { return b.top().Node }

// mayHaveServed reports whether a read outside all branches can show the log of this one.
func (b *branch) mayHaveServed(r *Read) bool { return r.Node == b.node() && r.Invoke > b.previous }

// sighting is a response that shows a record at an offset.
type sighting struct {
	occupant
	offset     int64
	lastsUntil int64 // the last history index at which some log is known to have had the record
}

// contest holds all sightings at one offset.
type contest struct {
	rivals   []sighting
	replaced map[int32]bool // the rivals that event logs show to have lost, by occupant.send
	winner   sighting
}

// branchSearch is the state of followSurvivingBranch.
type branchSearch struct {
	*lastLog
	epochs        *epochs.History
	wasKept       KeptRecord           // may be nil
	byNode        map[string][]*branch // in order of time
	byFirstOffset map[int64][]*branch
	strays        Grid[bool]  // by history index: acknowledgements of false retries, which belong to no branch
	readLifetimes Grid[int64] // like branch.lastsUntil, by occupant.read
}

// followSurvivingBranch selects the occupant of each offset from the lowest contested one on, and
// finds the doubtful offsets.
func (l *lastLog) followSurvivingBranch(firstContested int64, wasKept KeptRecord) {
	bs := &branchSearch{lastLog: l, wasKept: wasKept, byNode: make(map[string][]*branch), byFirstOffset: make(map[int64][]*branch)}
	bs.epochs = epochs.Of(l.run.Events.Observations[l.part.ID], l.run.Timeline)
	var all []sighting
	for offset, o := range l.sightings() {
		if offset >= firstContested {
			all = append(all, sighting{occupant: o, offset: offset})
		}
	}
	slices.SortFunc(all, func(a, b sighting) int { return cmp.Or(cmp.Compare(b.offset, a.offset), cmp.Compare(a.read, b.read)) })
	var contests []contest
	for len(all) > 0 {
		n := sort.Search(len(all), func(i int) bool { return all[i].offset < all[0].offset })
		contests, all = append(contests, bs.newContest(all[:n])), all[n:]
	}
	bs.findBranches()
	for i, c := range contests {
		contests[i].winner = bs.choose(c)
	}
	slices.Reverse(contests)
	bs.settle(contests)
}

func (bs *branchSearch) findBranches() {
	previous := int64(0)
	for _, i := range bs.part.Sends {
		s := &bs.run.Sends[i]
		if s.Offset == histories.Unset || bs.strays.Get(s.Done) {
			continue
		}
		if resumed := bs.dropStray(s); resumed != nil {
			previous = resumed.from
		}
		b := bs.continuedBy(s)
		if b == nil {
			b = &branch{from: s.Done, peaks: []*Send{s}, previous: previous}
			previous = b.from
			bs.byNode[s.Node] = append(bs.byNode[s.Node], b)
			bs.byFirstOffset[s.Offset] = append(bs.byFirstOffset[s.Offset], b)
		}
		b.to, b.lastsUntil = s.Done, s.Done
		if s.Offset > b.top().Offset {
			b.peaks = append(b.peaks, s)
		}
	}
}

// dropStray forgets a node's last branch if it is a single acknowledgement of an old offset, after
// which s continues the branch before. The node then took a send for a retry, and truncated nothing.
// It returns the resumed branch, or nil.
func (bs *branchSearch) dropStray(s *Send) *branch {
	own := bs.byNode[s.Node]
	if len(own) < 2 {
		return nil
	}
	before, last := own[len(own)-2], own[len(own)-1]
	isSingle := last.from == last.to && last.previous == before.from
	jumpsBack := last.top().Offset < before.top().Offset && before.top().Offset < s.Offset
	mayTruncate := func(fault *histories.Strike) bool { return fault.Harm != histories.HarmNone }
	if !isSingle || !jumpsBack || bs.run.Timeline.Any(timeline.Between(before.top().Call, s.Return), mayTruncate) {
		return nil
	}
	*bs.strays.At(last.from), bs.byNode[s.Node] = true, own[:len(own)-1]
	return before
}

// continuedBy returns the branch that the next acknowledgement continues, or nil.
func (bs *branchSearch) continuedBy(s *Send) *branch {
	own := bs.byNode[s.Node]
	if len(own) == 0 {
		return nil
	}
	b := own[len(own)-1]
	earlier := sort.Search(len(b.peaks), func(i int) bool { return b.peaks[i].Done > s.Invoke })
	if earlier > 0 && s.Offset <= b.peaks[earlier-1].Offset {
		return nil
	}
	for _, branches := range bs.byNode {
		other := branches[len(branches)-1]
		ledMeanwhile := other.to > b.to || other.from > b.from && s.Offset != b.top().Offset+1
		if ledMeanwhile && bs.mayHaveReplaced(b, s) {
			return nil
		}
	}
	return b
}

// mayHaveReplaced reports whether a node may have replaced its branch with another leader's records
// before a later acknowledgement.
func (bs *branchSearch) mayHaveReplaced(b *branch, later *Send) bool {
	first, earlier := b.peaks[0], b.top()
	led := bs.epochs.Leadership(later.Node, timeline.Between(earlier.Call, later.Return))
	// A branch that began just after an election also fits the node's former epochs. But a leader
	// inherits no record from its epoch's start on, so no other log can have replaced this one.
	ledSinceFirst := bs.epochs.LeadershipSinceAppend(later.Node, first.Offset, timeline.Between(first.Return, later.Return))
	switch {
	case led.IsUnbroken(), ledSinceFirst.IsUnbroken():
		return false
	case led.ShowsReelection() && later.Offset > earlier.Offset+1: // it has replicated the records in between
		return true
	}
	return later.Return-earlier.Return >= maxAlternationGap
}

// branchOf returns the branch that a node was extending when it showed an occupant, or nil.
func (bs *branchSearch) branchOf(o occupant) *branch {
	s := &bs.run.Sends[o.send-1]
	node, from, to := s.Node, s.Done, s.Done
	if o.read != 0 {
		r := &bs.run.Reads[o.read-1]
		node, from, to = r.Node, r.Invoke, r.Done
	}
	all := bs.byNode[node]
	i := sort.Search(len(all), func(i int) bool { return all[i].to >= to })
	if i == len(all) || all[i].from > from || bs.strays.Get(to) {
		return nil
	}
	return all[i]
}

// lifetimeOf returns how long the log that a sighting shows is known to have lasted.
func (bs *branchSearch) lifetimeOf(s sighting, rivals []sighting) int64 {
	if bs.isFromFinalLog(s.occupant) {
		return Never
	}
	if bs.part.FinalLog.Known && !bs.isRemovable(s.send-1, s.offset) {
		return 0 // only the final log can show that it survived
	}
	until := max(bs.lastSeen(s.occupant), bs.readLifetimes.Get(int64(s.read)))
	b := bs.branchOf(s.occupant)
	if b != nil {
		until = max(until, b.lastsUntil)
	}
	for _, next := range bs.byFirstOffset[s.offset+1] { // the leaders that took over after this offset
		endsJustBefore := b != nil && s.offset == b.top().Offset && b.to < next.from
		endsPredecessor := endsJustBefore && !bs.mayContinueRival(next, b, rivals)
		isFromNewLeader := b == nil && s.read != 0 && next.mayHaveServed(&bs.run.Reads[s.read-1])
		if endsPredecessor || isFromNewLeader && !bs.mayBeOwnStaleTail(s, next, rivals) {
			until = max(until, next.lastsUntil)
		}
	}
	return until
}

// mayBeOwnStaleTail reports whether a read by next's node may show what that node acknowledged in an
// earlier term, and truncated before it led again.
func (bs *branchSearch) mayBeOwnStaleTail(read sighting, next *branch, rivals []sighting) bool {
	origin := bs.originOf(read)
	return origin != nil && origin.node() == next.node() && bs.mayContinueRival(next, origin, rivals)
}

// mayContinueRival reports whether next may continue the log of a leader that came after predecessor,
// and wrote past its last offset. The predecessor's tail then only happens to end just below next.
func (bs *branchSearch) mayContinueRival(next, predecessor *branch, rivals []sighting) bool {
	return slices.ContainsFunc(rivals, func(s sighting) bool {
		b := bs.originOf(s)
		ledBetween := b != nil && predecessor.from < b.from && b.from < next.from
		if !ledBetween || b.top().Offset <= s.offset {
			return false
		}
		between := timeline.Between(b.peaks[0].Call, next.peaks[0].Return)
		return !bs.epochs.ShowsOutOfSync(next.node(), b.node(), between) && !bs.wereSeparated(next.node(), b.node(), between)
	})
}

// wereSeparated reports whether one fault, or two that overlap, kept two nodes from communicating for
// a whole period.
func (bs *branchSearch) wereSeparated(a, b string, during timeline.Interval) bool {
	faults := bs.run.Timeline
	return faults.Any(during, func(f *histories.Strike) bool {
		if f.Apart == nil {
			return false
		}
		handover := max(f.Apart.From+1, during.From)
		return faults.Separated(a, b, timeline.Between(during.From, handover)) && faults.Separated(a, b, timeline.Between(handover, during.To))
	})
}

// choose returns the sighting of the record that lasted longest, among all sightings at one offset,
// and passes its lifetime on to lower offsets. It stores each record's lifetime in c.rivals.
func (bs *branchSearch) choose(c contest) sighting {
	rivals, bySend := c.rivals, make(map[int32]int64)
	for _, s := range rivals {
		if !c.replaced[s.send] || bs.isFromFinalLog(s.occupant) {
			bySend[s.send] = max(bySend[s.send], bs.lifetimeOf(s, rivals))
		}
	}
	for i := range rivals {
		rivals[i].lastsUntil = bySend[rivals[i].send]
	}
	winner := slices.MaxFunc(rivals, func(a, b sighting) int {
		return cmp.Or(cmp.Compare(a.lastsUntil, b.lastsUntil), cmp.Compare(bs.recency(a), bs.recency(b)), cmp.Compare(a.send, b.send))
	})
	for _, s := range rivals {
		if b := bs.defeatedBranch(s, winner); b != nil {
			b.lastsUntil = b.to
		}
		if s.send != winner.send {
			continue
		}
		if s.read != 0 {
			*bs.readLifetimes.At(int64(s.read)) = s.lastsUntil
		}
		if b := bs.branchOf(s.occupant); b != nil {
			b.lastsUntil = max(b.lastsUntil, s.lastsUntil)
		}
	}
	return winner
}

// newContest returns the contest of the sightings at one offset. By the event logs, a stored record is
// replaced if another one kept the offset, and a false retry, which is a stray, if another one was stored.
func (bs *branchSearch) newContest(rivals []sighting) contest {
	c := contest{rivals: rivals}
	isContested := slices.ContainsFunc(rivals, func(s sighting) bool { return s.send != rivals[0].send })
	if bs.wasKept == nil || !isContested {
		return c
	}
	stored, kept, read := make(map[int32]bool), make(map[int32]bool), make(map[int32]bool)
	anyStored, anyKept := false, false
	for _, s := range rivals {
		stored[s.send], kept[s.send] = bs.wasKept(&bs.run.Sends[s.send-1], s.offset)
		read[s.send] = read[s.send] || s.read != 0
		anyStored, anyKept = anyStored || stored[s.send], anyKept || kept[s.send]
	}
	c.replaced = make(map[int32]bool)
	for send, isStored := range stored {
		switch {
		case isStored:
			c.replaced[send] = anyKept && !kept[send]
		case anyStored && !read[send]: // the responses must show a false read as they would without event logs
			c.replaced[send], *bs.strays.At(bs.run.Sends[send-1].Done) = true, true
		}
	}
	return c
}

// defeatedBranch returns the branch that acknowledged s, if another branch won its offset.
func (bs *branchSearch) defeatedBranch(s, winner sighting) *branch {
	if s.read != 0 || s.send == winner.send {
		return nil
	}
	if b := bs.branchOf(s.occupant); b != bs.branchOf(winner.occupant) {
		return b
	}
	return nil
}

// recency orders sightings by time, with those of the final log last.
func (bs *branchSearch) recency(s sighting) int64 {
	if bs.isFromFinalLog(s.occupant) {
		return Never
	}
	return bs.lastSeen(s.occupant)
}

// settle records the occupant of each offset, in ascending order. It also finds the records of a
// truncated tail whose replacements no response shows, such as transaction markers.
func (bs *branchSearch) settle(contests []contest) {
	lastSent := int64(0) // the latest invocation among the survivors at lower offsets
	for _, c := range contests {
		c.winner = bs.reconsider(c)
		w := c.witness()
		*bs.occupants.At(w.offset) = w.occupant
		origin := bs.originOf(w)
		followsLoss := origin != nil && origin.lostTo != nil
		if followsLoss || w.lastsUntil < lastSent {
			bs.doubtful[w.offset] = true
		} else {
			lastSent = max(lastSent, bs.run.Sends[w.send-1].Invoke)
		}
		for _, s := range c.rivals {
			if b := bs.defeatedBranch(s, c.winner); b != nil {
				b.lostTo = &w
			}
		}
	}
}

// reconsider returns the final winner of an offset. If the chosen record's branch lost a lower offset
// to a record that lasted longer, the branch of that record wins here too.
func (bs *branchSearch) reconsider(c contest) sighting {
	chosen := bs.originOf(c.winner)
	isOutlasted := chosen != nil && chosen.lostTo != nil && chosen.lostTo.lastsUntil > c.winner.lastsUntil
	if !isOutlasted {
		return c.winner
	}
	survivor := bs.originOf(*chosen.lostTo)
	for _, s := range c.rivals {
		if survivor != nil && bs.originOf(s) == survivor && !c.replaced[s.send] {
			return s
		}
	}
	return c.winner
}

// originOf returns the branch that acknowledged a record at its offset, or else the one that served
// it. It may return nil.
func (bs *branchSearch) originOf(s sighting) *branch {
	if bs.run.Sends[s.send-1].Offset == s.offset {
		return bs.branchOf(occupant{send: s.send})
	}
	return bs.branchOf(s.occupant)
}

// witness returns a read of the winning record if there is one, and otherwise its acknowledgement.
func (c contest) witness() sighting {
	i := slices.IndexFunc(c.rivals, func(s sighting) bool { return s.send == c.winner.send && s.read != 0 })
	if c.winner.read != 0 || i < 0 {
		return c.winner
	}
	return c.rivals[i]
}
