// Package epochs derives from a partition's samples in which leader epochs a node may have responded.
//
// A node's epoch never decreases, so the samples that it answered before and after a request bound
// the epoch of the response. Each epoch has at most one leader. An epoch that no sample shows may
// have had any leader. Times are in ns since the start of the run.
package epochs

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// epoch is what the samples show of one leader epoch, or stands for consecutive unobserved epochs.
type epoch struct {
	first, last int64  // its numbers
	isKnown     bool   // samples show its leader, or that it had none
	leader      string // empty if it had none
	seenAt      int64  // when the first such sample was requested, or histories.Never
	start       int64  // its leader's log end offset at the election, or histories.Unset
}

func (e *epoch) mayBeLedBy(node string) bool { return !e.isKnown || e.leader == node }

// bound is a bound on a node's epoch, from one sample.
type bound struct{ asked, answered, epoch int64 }

// History holds the leader epochs of one partition.
type History struct {
	samples []histories.Observation
	faults  timeline.Timeline
	epochs  []epoch // in ascending order, without gaps
	// The bounds of each node, in order of time.
	lower, upper map[string][]bound
}

// Of indexes the samples of a partition.
func Of(samples []histories.Observation, faults timeline.Timeline) *History {
	h := &History{samples: samples, faults: faults, lower: make(map[string][]bound), upper: make(map[string][]bound)}
	newest := int64(0)
	for _, o := range samples {
		if o.Epoch == nil {
			continue
		}
		newest = max(newest, *o.Epoch)
		for _, log := range o.Logs {
			if log.Epoch != nil {
				newest = max(newest, *log.Epoch)
				h.lower[log.Node] = append(h.lower[log.Node], bound{o.Asked, o.Answered, *log.Epoch})
			}
			h.upper[log.Node] = append(h.upper[log.Node], bound{o.Asked, o.Answered, newest})
		}
	}
	next := int64(0)
	for i, e := range observedEpochs(samples) {
		// Without a fault, no leader outlives an epoch that ended before the first sample.
		isInitial := i == 0 && !faults.Any(timeline.Until(e.seenAt))
		if e.first > next && !isInitial {
			h.epochs = append(h.epochs, unobserved(next, e.first-1))
		}
		h.epochs = append(h.epochs, e)
		next = e.last + 1
	}
	h.epochs = append(h.epochs, unobserved(next, histories.Never))
	return h
}

func unobserved(first, last int64) epoch {
	return epoch{first: first, last: last, seenAt: histories.Never, start: histories.Unset}
}

// observedEpochs returns the epochs that the samples show, in ascending order.
func observedEpochs(samples []histories.Observation) []epoch {
	byNumber := make(map[int64]epoch)
	add := func(t histories.TermStart, at int64) {
		e, seen := byNumber[t.Epoch]
		if !seen {
			e = epoch{first: t.Epoch, last: t.Epoch, isKnown: true, seenAt: at, start: histories.Unset}
		}
		e.leader = cmp.Or(e.leader, t.Leader)
		if t.Leader != "" && t.Leader != e.leader { // a forced promotion can reuse an epoch
			e.isKnown = false
		}
		if e.start == histories.Unset {
			e.start = t.Start
		}
		byNumber[t.Epoch] = e
	}
	for _, o := range samples {
		if o.Epoch != nil && (o.Leader != "" || o.Leaderless) {
			add(histories.TermStart{Epoch: *o.Epoch, Leader: o.Leader, Start: histories.Unset}, o.Asked)
		}
		for _, t := range o.Terms {
			if o.Epoch != nil && *o.Epoch == t.Epoch {
				t.Leader = cmp.Or(t.Leader, o.Leader)
			}
			if t.Leader != "" {
				add(t, o.Asked)
			}
		}
	}
	return slices.SortedFunc(maps.Values(byNumber), func(a, b epoch) int { return cmp.Compare(a.first, b.first) })
}

// reached returns an epoch that a node had reached by some time, or -1.
func (h *History) reached(node string, at int64) int64 {
	all := h.lower[node]
	i := sort.Search(len(all), func(i int) bool { return all[i].answered >= at }) - 1
	restoresOldState := timeline.With(histories.RestoresBackup | histories.LosesMetadata)
	if i < 0 || h.faults.Any(timeline.Between(all[i].asked, at), timeline.On(node), restoresOldState) {
		return -1
	}
	return all[i].epoch
}

// notPassed returns an epoch that a node had not passed at some time, or histories.Never.
func (h *History) notPassed(node string, at int64) int64 {
	all := h.upper[node]
	for _, b := range all[sort.Search(len(all), func(i int) bool { return all[i].answered >= at }):] {
		if b.asked >= at {
			return b.epoch
		}
	}
	return histories.Never
}

// position returns the index of an epoch in h.epochs.
func (h *History) position(number int64) int {
	return sort.Search(len(h.epochs), func(i int) bool { return h.epochs[i].last >= number })
}

// WasElected reports whether a node was in an epoch of its own when it was last sampled before a time.
func (h *History) WasElected(node string, at int64) bool {
	number := h.reached(node, at)
	e := &h.epochs[h.position(number)]
	return e.first == number && e.isKnown && e.leader == node
}

// MayBeUnfenced reports whether a former leader may not have known of its successor at some time: it
// had not been seen in a later epoch, and the last sample found another leader but not this node.
func (h *History) MayBeUnfenced(node string, at int64) bool {
	before := h.samples[:sort.Search(len(h.samples), func(i int) bool { return h.samples[i].Answered >= at })]
	for _, o := range slices.Backward(before) {
		if len(o.Logs) > 0 {
			return o.Leader != node && o.Log(node) == nil && h.WasElected(node, at)
		}
	}
	return false
}

// Leadership is the range of epochs from the first to the last in which a node may have acted as the
// leader during some period.
type Leadership struct {
	node          string
	epochs, later []epoch
}

// Leadership returns the epochs in which a node may have acted as the leader during a period.
func (h *History) Leadership(node string, during timeline.Interval) Leadership {
	first, last := h.position(h.reached(node, during.From)), h.position(h.notPassed(node, during.To))
	for first <= last && !h.epochs[first].mayBeLedBy(node) {
		first++
	}
	for first <= last && !h.epochs[last].mayBeLedBy(node) {
		last--
	}
	if first > last {
		return Leadership{node: node}
	}
	return Leadership{node, h.epochs[first : last+1], h.epochs[last+1:]}
}

// FirstSeen returns when the first of the epochs was sampled, or histories.Never.
func (l Leadership) FirstSeen() int64 {
	if len(l.epochs) == 0 {
		return histories.Never
	}
	return l.epochs[0].seenAt
}

// IsUnbroken reports whether the node cannot have been deposed and elected again in the period: no
// other node can have led between two of its epochs.
func (l Leadership) IsUnbroken() bool {
	for i, e := range l.epochs {
		inner := e.last - e.first // one less than the number of epochs between the first and the last
		if i == 0 {
			inner--
		}
		if i == len(l.epochs)-1 {
			inner--
		}
		mayHaveOtherLeader := !e.isKnown || e.leader != "" && e.leader != l.node
		if inner >= 0 && mayHaveOtherLeader {
			return false
		}
	}
	return len(l.epochs) > 0
}

// ShowsReelection reports whether samples show the node as the leader, then another node, and then
// the node again. If neither this nor IsUnbroken holds, too few epochs were observed.
func (l Leadership) ShowsReelection() bool {
	led, deposed := false, false
	for _, e := range l.epochs {
		switch {
		case !e.isKnown || e.leader == "":
		case e.leader != l.node:
			deposed = led
		case deposed:
			return true
		default:
			led = true
		}
	}
	return false
}

// Inherited reports whether the node had a record at an offset when it was elected, whichever of the
// epochs it was in, and no later leader is known to have lacked it.
func (l Leadership) Inherited(offset int64) bool {
	mayLack := func(e epoch) bool { return e.mayBeLedBy(l.node) && (!e.isKnown || e.start <= offset) }
	lacks := func(e epoch) bool { return e.start != histories.Unset && e.start <= offset }
	return len(l.epochs) > 0 && !slices.ContainsFunc(l.epochs, mayLack) && !slices.ContainsFunc(l.later, lacks)
}

// ShowsOutOfSync reports whether a leader's ISR was sampled in a period, and none of those samples has
// a node in the ISR, or its log in the leader's epoch.
func (h *History) ShowsOutOfSync(node, leader string, during timeline.Interval) bool {
	first := sort.Search(len(h.samples), func(i int) bool { return h.samples[i].Answered >= during.From })
	isSampled := false
	for _, o := range h.samples[first:] {
		if o.Asked > during.To {
			break
		}
		if o.Leader != leader {
			continue
		}
		log := o.Log(node)
		hasEpoch := log != nil && log.Epoch != nil && o.Epoch != nil && *log.Epoch == *o.Epoch
		if hasEpoch || slices.Contains(o.ISR, node) {
			return false
		}
		isSampled = isSampled || o.ISR != nil
	}
	return isSampled
}
