package register

// This file tells a stale read from a lost write. Both return an overwritten value, but after a
// stale read the register continues from its newer state.

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// survivor returns one of the newer ops, and a later one which shows that its state outlived a read
// of an older value. It returns nil if there is none, or if the op also wrote.
func (r *register) survivor(read *access, newer []*access) (established, later *access) {
	if !read.isRead() {
		return nil, nil
	}
	for _, b := range newer {
		if later := r.laterObserver(read, b.done.Value); later != nil {
			return b, later
		}
	}
	newest := newer[len(newer)-1].done.Value
	for _, b := range newer {
		if b.done.Value != newest {
			continue
		}
		if later := cmp.Or(r.laterDescendant(read, newest), r.continuationElsewhere(read, b)); later != nil {
			return b, later
		}
	}
	return nil, nil
}

// leaderBesideReader returns the node that led, with its data intact, from before an op until after a read
// that another node served under load. It returns "" if the samples show none. Such a leader has lost
// nothing: if it had, its own reads and the final read would show that.
func (r *register) leaderBesideReader(read, since *access) string {
	if !read.isNodeReadUnderLoad() {
		return ""
	}
	first := sort.Search(len(r.samples), func(i int) bool { return r.samples[i].Answered > since.invoke.Time }) - 1
	if first < 0 {
		return ""
	}
	before := &r.samples[first]
	for _, o := range r.samples[first:] {
		sameEpoch := o.Epoch == before.Epoch || o.Epoch != nil && before.Epoch != nil && *o.Epoch == *before.Epoch
		if o.Leader != before.Leader || o.Leader == read.done.Node || !sameEpoch {
			return ""
		}
		if o.Asked < read.done.Time {
			continue
		}
		if r.faults.Any(timeline.Between(before.Asked, o.Answered), timeline.On(o.Leader), mayLoseData) {
			return ""
		}
		return o.Leader
	}
	return ""
}

// isNodeReadUnderLoad reports whether the op is a read that a known node served, and not a final one.
func (a *access) isNodeReadUnderLoad() bool {
	isFinal := a.invoke.From == 0
	return a.isRead() && !isFinal && a.done.Node != ""
}

func mayLoseData(s *histories.Strike) bool { return s.Stops() || s.Harm != histories.HarmNone }

// syncedMajority returns the nodes other than a reader's that kept a synced copy of a value throughout its
// read, or nil if they are no majority. It also returns nil if their copies may have been superseded: the
// reader was the current leader, or the guarantee allows a loss, as after an unclean election.
func (r *register) syncedMajority(read *access, value int64) (holders []string) {
	w := r.writes[value]
	if w == nil || !read.isNodeReadUnderLoad() {
		return nil
	}
	next := sort.Search(len(r.samples), func(i int) bool { return r.samples[i].Asked >= read.done.Time })
	readerLeads := next < len(r.samples) && r.samples[next].Leader == read.done.Node
	isLossAllowed := r.mayLose != nil && r.mayLose(w.invoke.Time, read.done.Time)
	if readerLeads || isLossAllowed {
		return nil
	}
	for _, d := range r.disks {
		keepsCopy := slices.ContainsFunc(d.Sightings(value), func(s disktrace.Sighting) bool {
			removal, wasRemoved := d.RemovalOf(s)
			wasSynced := d.Writes[s.Write].Synced < read.invoke.Time
			return wasSynced && (!wasRemoved || removal.At > read.done.Time)
		})
		isHealthy := !r.faults.Any(timeline.Between(w.invoke.Time, read.done.Time), timeline.On(d.Node), mayLoseData)
		if keepsCopy && isHealthy && d.Node != read.done.Node {
			holders = append(holders, d.Node)
		}
	}
	if 2*len(holders) <= len(r.disks) {
		return nil
	}
	return holders
}

// mayHaveLagged reports whether the earlier of two conflicting ops may be a stale read. It is if
// they saw two writes that one node acknowledged concurrently, and another node served the read:
// that node may have applied only the first write. An exempt read orders no concurrent writes at all.
func (r *register) mayHaveLagged(earlier, later *access) bool {
	kept, _ := later.valueBefore()
	first, second := r.writes[earlier.done.Value], r.writes[kept]
	if second == nil || !first.completedAs(histories.OK) {
		return false
	}
	isOrdered := first.invoke.Index > r.storedBy[kept] || r.descendsFrom(first.invoke.Value, kept)
	if earlier.exempt {
		return !isOrdered
	}
	writer := first.done.Node
	sameWriter := second.completedAs(histories.OK) && second.done.Node == writer
	readElsewhere := earlier.invoke.F == histories.Get && earlier.done.Node != writer
	mayHaveLostData := r.faults.Any(timeline.Between(first.invoke.Time, later.done.Time),
		func(s *histories.Strike) bool { return s.Harm.DestroysData() })
	return !isOrdered && sameWriter && readElsewhere && !mayHaveLostData
}

// laterObserver returns an op that began after a completed and observed the given value, or nil if
// there is none.
func (r *register) laterObserver(a *access, value int64) *access {
	return r.firstObserverAfter(a, func(observed int64) bool { return observed == value })
}

// laterDescendant is like laterObserver, for the values that descend from the given one.
func (r *register) laterDescendant(a *access, value int64) *access {
	return r.firstObserverAfter(a, func(observed int64) bool { return r.descendsFrom(observed, value) })
}

// descendsFrom reports whether a chain of compare-and-set operations derived a value from another.
func (r *register) descendsFrom(value, ancestor int64) bool {
	for range r.writes { // a malformed chain may be a cycle
		w := r.writes[value]
		if w == nil || w.invoke.F != histories.CAS || w.completedAs(histories.Fail) {
			break
		}
		value = w.invoke.From
		if value == ancestor {
			return true
		}
	}
	return false
}

func (r *register) firstObserverAfter(a *access, matches func(observed int64) bool) *access {
	for _, b := range r.accesses {
		if observed, ok := b.valueBefore(); ok && b.mustBeCurrent && b.invoke.Index > a.done.Index && matches(observed) {
			return b
		}
	}
	return nil
}

// continuationElsewhere covers a newer value that a put replaced before it was read again. A put
// does not show what it replaced, so the evidence is that another node than the reader's had the
// value, and that no fault can have taken it away. It returns the op that shows the replacement.
func (r *register) continuationElsewhere(read, newer *access) *access {
	holder := newer.done.Node
	if holder == "" || read.done.Node == "" || holder == read.done.Node {
		return nil
	}
	next := r.nextState(read)
	if next == nil {
		return nil
	}
	from, to := newer.invoke.Time, max(read.done.Time, next.done.Time)
	if next.done.Node != holder { // the holder may have been a deposed leader
		if r.faults.Any(timeline.Between(from-checker.Fenced, to)) {
			return nil
		}
		return next
	}
	for s := range r.faults.All(timeline.Between(from, to)) {
		mayAffectHolder := len(s.Nodes) == 0 || slices.Contains(s.Nodes, holder)
		mayAffectItsLeader := s.From >= from // the holder may only forward requests
		if mayAffectHolder || mayAffectItsLeader {
			return nil
		}
	}
	return next
}

// nextState returns the first op that shows a value whose put had not completed when a read began.
func (r *register) nextState(read *access) *access {
	for _, b := range r.accesses {
		value, ok := b.valueAfter()
		if !ok || b.done.Index < read.invoke.Index || value == read.done.Value {
			continue
		}
		stored, known := r.storedBy[value]
		isNew := !known || stored > read.invoke.Index
		if w := r.writes[value]; isNew && w != nil && w.invoke.F == histories.Put {
			return b
		}
	}
	return nil
}
