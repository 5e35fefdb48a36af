package losses

// This file bounds the reported losses by responses alone. A forbidden loss has no exemption that
// says when it happened, but its consequences must still be told from unrelated anomalies.

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// Branch is a sequence of records that one version of a partition's log held, and that were all lost.
type Branch struct {
	// Report is its most serious lost-write or rolled-back-read, and Status the ruling on that.
	Report *checker.Anomaly
	Status Status
	// HeldUntil has the time (ns) until which each node showed the records, and nothing replaced them.
	HeldUntil map[string]int64

	writes []*lostWrite // in offset order
}

// maxOverlappingBranches limits the search for a record's branch.
const maxOverlappingBranches = 8

// Branches returns a list that has the branches with a reported loss, and allows them all. Its
// rulings therefore name the branch that explains an anomaly, whatever the guarantee.
func (ls *List) Branches(report *checker.Report) *List {
	reported := recordMap[*checker.Anomaly]{run: ls.records.run}
	for a := range report.All() {
		if a.Class == checker.LostWrite || a.Class == checker.RolledBackRead && reported.get(recordOf(a)) == nil {
			reported.set(recordOf(a), a)
		}
	}
	out := *ls
	out.All, out.exempt = nil, nil
	out.records, out.exemptByLog = recordMap[*Loss]{run: ls.records.run}, make(map[logKey]*logLosses)
	for _, pl := range ls.parts {
		for _, b := range pl.branches(&reported) {
			l := out.add(pl.lossOfBranch(b))
			for _, w := range b.writes {
				out.records.set(w.record, l)
			}
		}
	}
	return &out
}

func (pl *partitionLog) branches(reported *recordMap[*checker.Anomaly]) (all []*Branch) {
	var lost []*lostWrite
	for _, r := range pl.lostRecords {
		// Only a retry can have stored a lost record again.
		if _, moved := pl.firstFinalOffset[r.value]; !moved || pl.MayRetry(r.value) {
			lost = append(lost, new(pl.writeAt(r)))
		}
	}
	for _, i := range pl.part.Sends { // lost without a known offset, or to premature retention
		s := &pl.run.Sends[i]
		if r := (record{s.Part, s.Offset, s.Value}); reported.get(r) != nil && !pl.sightings.get(r).exists {
			lost = append(lost, new(pl.writeAt(lostRecord{r, i, s.Return})))
		}
	}
	sortByRecord(lost)
	for _, w := range lost {
		b := pl.continuedBy(w, all[max(0, len(all)-maxOverlappingBranches):])
		if b == nil {
			b = &Branch{HeldUntil: make(map[string]int64)}
			all = append(all, b)
		}
		b.writes = append(b.writes, w)
		if a := reported.get(w.record); a != nil {
			b.addReport(a, pl.RulingOnReported(a).Status)
		}
	}
	return slices.DeleteFunc(all, func(b *Branch) bool { return b.Report == nil })
}

func (b *Branch) addReport(a *checker.Anomaly, status Status) {
	if b.Report == nil || cmp.Or(cmp.Compare(status, b.Status), a.Class.Weight()-b.Report.Class.Weight()) < 0 {
		b.Report, b.Status = a, status
	}
}

// continuedBy returns the most recent of the branches to which a record can have been appended, or nil.
func (pl *partitionLog) continuedBy(w *lostWrite, candidates []*Branch) (found *Branch) {
	var newest int64
	for _, b := range candidates {
		last := b.writes[len(b.writes)-1]
		later := pl.survivors[sort.Search(len(pl.survivors), func(i int) bool { return pl.survivors[i].Offset > last.offset }):]
		hasSurvivorBetween := len(later) > 0 && later[0].Offset < w.offset && later[0].Call < w.presentAt
		isInOrder := last.offset != histories.Unset && last.offset < w.offset && last.sent <= w.presentAt
		if isInOrder && !hasSurvivorBetween && last.sent >= newest {
			found, newest = b, last.sent
		}
	}
	return found
}

// replacementOf returns the first acknowledged send that took an offset of a branch or below it, or nil.
// isHole means that the log continued after the branch instead.
func (pl *partitionLog) replacementOf(b *Branch) (_ *recorded.Send, isHole bool) {
	first, last := b.writes[0], b.writes[len(b.writes)-1]
	start, _ := slices.BinarySearch(pl.part.Sends, first.send)
	for _, i := range pl.part.Sends[start:] {
		s := &pl.run.Sends[i]
		n, isLostOffset := slices.BinarySearchFunc(b.writes, s.Offset, func(w *lostWrite, offset int64) int { return cmp.Compare(w.offset, offset) })
		switch {
		case first.offset == histories.Unset:
			return nil, true
		case s.Offset == histories.Unset:
		case s.Offset > last.offset && s.Call > last.presentAt && !pl.isDisplaced(i, s.Offset, s.Done):
			return nil, true
		case isLostOffset && b.writes[n].send != i, s.Offset < first.offset && s.Call > first.presentAt:
			return s, false
		}
	}
	return nil, false
}

// lossOfBranch places a loss between the last sighting of its branch and the first acknowledgement
// that replaced it, from the start of the first fault in that period. With two leaders, the sighting
// can come last.
func (pl *partitionLog) lossOfBranch(b *Branch) Loss {
	first, last := b.writes[0], b.writes[len(b.writes)-1]
	l := Loss{
		Log: Partition, Group: first.Group, Parts: []int32{first.part}, First: first.offset, Last: last.offset,
		StoredFrom: first.sent, StoredUntil: last.presentAt, Earliest: histories.Never, Latest: histories.Never,
		Evidence: Missing, Ruling: Ruling{Status: Allowed, Branch: b},
	}
	s, isHole := pl.replacementOf(b)
	if s != nil { // a lost tail also has markers, and records that no client saw
		l.First, l.Last = min(l.First, s.Offset), max(l.Last, pl.MaxHighWatermark(first.sent, s.Call)-1)
		l.Earliest, l.Latest, l.Markers = s.Call, s.Return, l.Ruling
	}
	var lastSeen int64
	for _, w := range b.writes {
		seen := pl.sightings.get(w.record)
		lastSeen = max(lastSeen, seen.call, w.sent)
		b.HeldUntil[seen.node] = min(max(b.HeldUntil[seen.node], seen.call), l.Earliest)
		if writer := pl.run.Sends[w.send].Node; w.acked {
			b.HeldUntil[writer] = min(max(b.HeldUntil[writer], w.sent), l.Earliest)
		}
	}
	unobserved := timeline.Between(min(l.Earliest, lastSeen), l.Earliest)
	if isHole { // nothing ties it to a later fault, and it never moves the end of the log
		unobserved.To, l.Latest = unobserved.From, lastSeen
	}
	l.Earliest, l.Latest = unobserved.From, max(l.Latest, lastSeen)
	if fault := pl.run.Timeline.First(unobserved); fault != nil {
		l.Earliest = fault.From
	}
	return l
}
