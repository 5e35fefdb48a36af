// Package epochs derives from a partition's samples which node led when. It has three views of them:
// epochs by number, terms in order of time, and the tenures in which a leader is known not to have changed.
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

	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// Epoch is what the samples show of one leader epoch, or stands for consecutive unobserved epochs.
type Epoch struct {
	Leader       string           // the last one that a sample named; empty if none did
	Start        int64            // its leader's log end offset at the election, or histories.Unset
	LastSeen     int64            // when it was last observed to be current
	MatchOffsets map[string]int64 // each replica's highest log end offset observed in it

	first, last int64 // its numbers
	isKnown     bool  // samples show its only leader, or that it had none
	seenAt      int64 // when the first sample that shows either was requested, or histories.Never
}

func (e *Epoch) mayBeLedBy(node string) bool { return !e.isKnown || e.Leader == node }

// StartsBy reports whether the epoch is known to have one leader, whose own entries start at or below an offset.
func (e *Epoch) StartsBy(offset int64) bool {
	return e.isKnown && e.Leader != "" && e.Start != histories.Unset && e.Start <= offset
}

// bound is a bound on a node's epoch, from one sample.
type bound struct{ asked, answered, epoch int64 }

// History holds the leaders of one partition.
type History struct {
	Samples []histories.Observation // in the order of their responses
	Epochs  map[int64]*Epoch        // those that a sample mentions
	Terms   []*Term                 // in order of time, with ascending epochs

	faults   timeline.Timeline
	epochs   []Epoch // in ascending order, without gaps
	termOf   []*Term // parallel to Samples
	isFormer []bool  // parallel to Samples; see ShowsFormerLeader
	// The bounds of each node, in order of time.
	lower, upper map[string][]bound
}

// Of indexes the samples of a partition.
func Of(samples []histories.Observation, faults timeline.Timeline) *History {
	h := &History{
		Samples: samples, Epochs: make(map[int64]*Epoch), faults: faults,
		lower: make(map[string][]bound), upper: make(map[string][]bound),
	}
	newest := int64(0)
	for i := range samples {
		o := &samples[i]
		h.addTermStarts(o)
		if o.Epoch == nil {
			continue
		}
		e := h.epoch(*o.Epoch)
		e.LastSeen, newest = o.Asked, max(newest, *o.Epoch)
		if o.Leader != "" || o.Leaderless {
			e.observeLeader(o.Leader, o.Asked)
		}
		for _, log := range o.Logs {
			if log.Epoch != nil {
				newest = max(newest, *log.Epoch)
				h.lower[log.Node] = append(h.lower[log.Node], bound{o.Asked, o.Answered, *log.Epoch})
				if *log.Epoch == *o.Epoch {
					e.MatchOffsets[log.Node] = max(e.MatchOffsets[log.Node], log.End)
				}
			}
			h.upper[log.Node] = append(h.upper[log.Node], bound{o.Asked, o.Answered, newest})
		}
	}
	h.orderEpochs()
	h.indexTerms()
	return h
}

// epoch returns an entry of h.Epochs, and adds it if it is new.
func (h *History) epoch(number int64) *Epoch {
	if h.Epochs[number] == nil {
		h.Epochs[number] = new(unobserved(number, number))
		h.Epochs[number].MatchOffsets = make(map[string]int64)
	}
	return h.Epochs[number]
}

func unobserved(first, last int64) Epoch {
	return Epoch{first: first, last: last, seenAt: histories.Never, Start: histories.Unset}
}

func (h *History) addTermStarts(o *histories.Observation) {
	for _, t := range o.Terms {
		e := h.epoch(t.Epoch)
		if e.Start == histories.Unset || t.Start < e.Start {
			e.Start = t.Start
		}
		if t.Leader != "" {
			e.observeLeader(t.Leader, o.Asked)
		}
	}
}

// observeLeader records the epoch's leader, which is empty if it had none.
func (e *Epoch) observeLeader(leader string, at int64) {
	if e.seenAt == histories.Never {
		e.isKnown, e.seenAt = true, at
	}
	if leader != "" && e.Leader != "" && leader != e.Leader { // a forced promotion can reuse an epoch
		e.isKnown = false
	}
	e.Leader = cmp.Or(leader, e.Leader)
}

// orderEpochs fills h.epochs.
func (h *History) orderEpochs() {
	next := int64(0)
	for _, number := range slices.Sorted(maps.Keys(h.Epochs)) {
		e := h.Epochs[number]
		if e.seenAt == histories.Never {
			continue
		}
		// Without a fault, no leader outlives an epoch that ended before the first sample.
		isInitial := len(h.epochs) == 0 && !h.faults.Any(timeline.Until(e.seenAt))
		if number > next && !isInitial {
			h.epochs = append(h.epochs, unobserved(next, number-1))
		}
		h.epochs, next = append(h.epochs, *e), number+1
	}
	h.epochs = append(h.epochs, unobserved(next, histories.Never))
}

// SamplesBefore returns the samples that were received before a time.
func (h *History) SamplesBefore(t int64) []histories.Observation {
	return h.Samples[:sort.Search(len(h.Samples), func(i int) bool { return h.Samples[i].Answered >= t })]
}

// SamplesFrom returns the samples that were received at or after a time.
func (h *History) SamplesFrom(t int64) []histories.Observation {
	return h.Samples[len(h.SamplesBefore(t)):]
}

// SamplesBetween returns the samples that were received in [from, to).
func (h *History) SamplesBetween(from, to int64) []histories.Observation {
	return h.SamplesBefore(max(from, to))[len(h.SamplesBefore(from)):]
}

// restoresOldState selects the faults after which a node's epoch can be lower than before.
var restoresOldState = timeline.With(histories.RestoresBackup | histories.LosesMetadata)

// reached returns an epoch that a node had reached by some time, or -1.
func (h *History) reached(node string, at int64) int64 {
	all := h.lower[node]
	i := sort.Search(len(all), func(i int) bool { return all[i].answered >= at }) - 1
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
	return e.first == number && e.isKnown && e.Leader == node
}

// MayBeUnfenced reports whether a former leader may not have known of its successor at some time: it
// had not been seen in a later epoch, and the last sample found another leader but not this node.
func (h *History) MayBeUnfenced(node string, at int64) bool {
	last := search.Last(h.SamplesBefore(at), func(o histories.Observation) bool { return len(o.Logs) > 0 })
	return len(last.Logs) > 0 && last.Leader != node && last.Log(node) == nil && h.WasElected(node, at)
}

// Leadership is the range of epochs from the first to the last in which a node may have acted as the
// leader during some period.
type Leadership struct {
	node          string
	epochs, later []Epoch
}

// Leadership returns the epochs in which a node may have acted as the leader during a period.
func (h *History) Leadership(node string, during timeline.Interval) Leadership {
	return h.leadership(node, h.reached(node, during.From), h.notPassed(node, during.To))
}

// LeadershipSinceAppend is like Leadership, for a period from a node's acknowledgement of an offset on. It takes the
// record to be from the epoch of the node's next sample. It is empty unless the node led that epoch from that offset
// or a lower one.
func (h *History) LeadershipSinceAppend(node string, offset int64, during timeline.Interval) Leadership {
	next := h.notPassed(node, during.From)
	if e := &h.epochs[h.position(next)]; e.Leader != node || !e.StartsBy(offset) {
		return Leadership{node: node}
	}
	return h.leadership(node, next, h.notPassed(node, during.To))
}

func (h *History) leadership(node string, firstEpoch, lastEpoch int64) Leadership {
	first, last := h.position(firstEpoch), h.position(lastEpoch)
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
		mayHaveOtherLeader := !e.isKnown || e.Leader != "" && e.Leader != l.node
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
		case !e.isKnown || e.Leader == "":
		case e.Leader != l.node:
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
	mayLack := func(e Epoch) bool { return e.mayBeLedBy(l.node) && (!e.isKnown || e.Start <= offset) }
	lacks := func(e Epoch) bool { return e.Start != histories.Unset && e.Start <= offset }
	return len(l.epochs) > 0 && !slices.ContainsFunc(l.epochs, mayLack) && !slices.ContainsFunc(l.later, lacks)
}

// ShowsOutOfSync reports whether a leader's ISR was sampled in a period, and none of those samples has
// a node in the ISR, or its log in the leader's epoch.
func (h *History) ShowsOutOfSync(node, leader string, during timeline.Interval) bool {
	isSampled := false
	for _, o := range h.SamplesFrom(during.From) {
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
