// A consumer that is told that its offset is out of range resets its position, and so skips or
// repeats messages. The rules here are about the range of offsets that a node claims to have.

package impossible

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// pastEnd judges a poll that a node refused as past the end of the partition. Only a leader may say
// that, and it has every message that was acknowledged and is still there in the end. A replaced
// leader may lack one, so a message counts only if no fault was on since some time before its send.
func (j *judge) pastEnd(inv, done *histories.Op) {
	if j.over(done) {
		return
	}
	if j.wasFollower(inv, done) {
		j.report(violation{endOffsetFromLeader, inv.Part, done.Node, done.Time}, []int64{inv.Index, done.Index},
			"%s, which was not the leader, rejected offset %d of partition %d as out of range",
			done.Node, inv.From, inv.Part)
		return
	}
	if j.logReached(inv, done) {
		j.report(violation{offsetInRange, inv.Part, done.Node, done.Time}, []int64{inv.Index, done.Index},
			"%s rejected offset %d of partition %d as out of range, although its own log reached that far",
			done.Node, inv.From, inv.Part)
		return
	}
	p, quiet := j.v.Part(inv.Part), int64(0)
	for k := range j.v.Timeline.All(timeline.Until(done.Time)) {
		quiet = max(quiet, min(k.To, done.Time)+checker.Fenced)
	}
	first, _ := slices.BinarySearch(j.highest(p), inv.From-1)
	for _, i := range p.Sends[first:] {
		s := &j.v.Sends[i]
		if s.Done >= inv.Index {
			return
		}
		if s.Offset < inv.From-1 || s.Call < quiet || !s.Full() || !j.kept(i) {
			continue
		}
		j.report(violation{offsetInRange, p.ID, done.Node, done.Time}, []int64{s.Invoke, s.Done, inv.Index, done.Index},
			"%s rejected offset %d of partition %d as out of range, although message %d had been acknowledged at offset %d",
			done.Node, inv.From, p.ID, s.Value, s.Offset)
		return
	}
}

// looksUp judges the answer to a look-up of the end. A consumer that got it from a follower would
// go back to messages that it has read.
func (j *judge) looksUp(inv, done *histories.Op) {
	if inv.F == histories.List && inv.Stamp == histories.Latest && done.Node != "" && j.wasFollower(inv, done) {
		j.report(violation{endOffsetFromLeader, inv.Part, done.Node, done.Time}, []int64{inv.Index, done.Index},
			"%s, which was not the leader, reported %d as the end offset of partition %d",
			done.Node, done.Offset, inv.Part)
	}
}

// highest returns for each send of a partition the highest offset that was acknowledged until then.
func (j *judge) highest(p *recorded.Part) []int64 {
	if j.highs[p] == nil {
		high := int64(histories.Unset)
		j.highs[p] = make([]int64, 0, len(p.Sends))
		for _, i := range p.Sends {
			high = max(high, j.v.Sends[i].Offset)
			j.highs[p] = append(j.highs[p], high)
		}
	}
	return j.highs[p]
}

// replica is a node's copy of a partition.
type replica struct {
	node string
	part int32
}

// start is an answer that says where a replica begins.
type start struct{ index, time, offset int64 }

// begins judges an answer by the starts that its node had stated before the request: what was
// removed does not come back. It needs event logs, which tell when a log was replaced.
func (j *judge) begins(inv, done *histories.Op) {
	offset, stated := done.Start, done.Start > 0
	switch {
	case inv.F == histories.List && inv.Stamp == histories.Earliest:
		offset, stated = done.Offset, true
	case !stated && (inv.F == histories.Send || len(done.Msgs) == 0):
		return
	case !stated:
		offset = done.Msgs[0].Offset
	}
	at := replica{done.Node, inv.Part}
	all := j.starts[at] // they rise
	i := sort.Search(len(all), func(i int) bool { return all[i].index > inv.Index }) - 1
	if i >= 0 && offset < all[i].offset && !j.over(done) {
		if was := all[i]; !j.forgets(done.Node, was.time, done.Time) {
			j.report(violation{logStartMonotonic, inv.Part, done.Node, done.Time}, []int64{was.index, inv.Index, done.Index},
				"%s had offset %d of partition %d, although it had reported log start offset %d at %s",
				done.Node, offset, inv.Part, was.offset, histories.Seconds(was.time))
		}
		all = nil
	}
	if stated && (len(all) == 0 || offset > all[len(all)-1].offset) {
		all = append(all, start{done.Index, done.Time, offset})
	}
	j.starts[at] = all
}

// forgets reports whether a node may have lost, by one time, the start that it stated at another:
// its log was replaced, or opened again after a fault that destroys data or came before the start
// was saved.
func (j *judge) forgets(node string, stated, now int64) bool {
	harmed := j.v.Timeline.Any(timeline.Until(now), func(k *histories.Strike) bool {
		if k.Harm == histories.HarmNone || k.Harm == histories.HarmLeadership {
			return k.From <= stated+checker.Fenced && k.To >= stated-checker.Fenced && slices.Contains(k.Nodes, node)
		}
		return k.Harm != histories.HarmUnsynced || k.To >= stated && slices.Contains(k.Nodes, node)
	})
	for _, e := range j.v.NodeLog().All(histories.NodeBegun, histories.NodeOpened, histories.NodeCut) {
		// In a log that partitions share, a start is an entry: a cut or a replay may take it back.
		shared := e.Topic == 0
		lost := e.Kind == histories.NodeBegun || e.Kind == histories.NodeOpened && (harmed || shared) || e.Kind == histories.NodeCut && shared
		if lost && e.Node == node && e.Time >= stated-checker.Fenced && e.Time <= now {
			return true
		}
	}
	return j.v.NodeLog() == nil
}

// over reports whether the topic of an op was to be deleted before it: a new one may have answered.
func (j *judge) over(op *histories.Op) bool {
	p := j.v.Part(op.Part)
	return p == nil || p.Over.Is() && p.Over.Index < op.Index
}
