// This file finds the restart at which a queue lost a message that its disk still had. A queue also removes
// messages by design, often with a record that leaves the copy intact until a compaction at some restart. The
// trace cannot tell such a record from others, so the pattern of the run's losses has to rule it out.

package failover

import (
	"slices"

	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// minExpectedLosses is how many losses must be missing among the messages that waited through no restart.
// A queue that drops messages at random spares that many in one run of a thousand.
const minExpectedLosses = 7

// lossPattern compares the lost messages that a disk shows with the surviving ones.
type lossPattern struct {
	dropsWhileRunning bool    // no restart can explain some of them
	followsRestarts   bool    // those between surviving messages are too many to have met a restart by chance
	deliveries        []int64 // when each surviving message was first delivered, in ns, in order
	peakBacklog       int
}

// RecoveryWithout returns the takeover whose recovery lost a message if its leader still had a copy, or nil.
func (f *Finder) RecoveryWithout(l *QueueLoss) *Takeover {
	t := f.suspectedRecovery(l)
	switch {
	case t == nil:
		return nil
	case l.MayFollowFault && f.truncatedTail(l.Write, t):
		return t
	case f.lossPattern().dropsWhileRunning || f.mayExceedLimit(l.Write):
		return nil
	case l.MayFollowFault:
		return t
	}
	// A length limit or a delivery may have removed the oldest messages.
	if isOldest := f.kept(t).firstAck > l.Write.Call; isOldest || !f.lossPattern().followsRestarts {
		return nil
	}
	return t
}

// suspectedRecovery returns the rollback, or else the first restart by which the copy was gone, or else the last.
func (f *Finder) suspectedRecovery(l *QueueLoss) *Takeover {
	candidates := l.suspects
	if !l.MayFollowFault {
		candidates = l.outlivedAt
		if next := f.Overtaking(l.Write); next != nil && !f.Reorders() { // it was due by then
			candidates = slices.DeleteFunc(slices.Clone(candidates), func(t *Takeover) bool { return t.StoppedAt > next.Return })
		}
	}
	if l.Rollback != nil || len(candidates) == 0 || slices.ContainsFunc(candidates, func(t *Takeover) bool { return t.Restart == nil }) {
		return l.Rollback
	}
	for _, t := range candidates {
		if fates.Of(f.Run, l.Write, t.To)[t.Leader].Fate != fates.Intact {
			return t
		}
	}
	return candidates[len(candidates)-1]
}

// truncatedTail reports whether a node truncated a message, and did not rewrite others as a compaction does.
func (f *Finder) truncatedTail(w *recorded.Send, t *Takeover) bool {
	if fates.Of(f.Run, w, t.To)[t.Leader].Fate != fates.Truncated {
		return false
	}
	newest := f.kept(t).newest
	return newest == nil || !slices.ContainsFunc(disktrace.Of(f.Run.Whole()).Rewrites(newest.Value), func(c disktrace.Copy) bool {
		return c.Node == t.Leader && c.Written <= t.To
	})
}

// mayExceedLimit reports whether a length limit can have dropped a message: the queue was about as long as it
// ever got, and kept no later message until the consumers returned.
func (f *Finder) mayExceedLimit(w *recorded.Send) bool {
	if !f.WasSentOffline(w) || f.SurvivorsSentBy(0, w.Return) < f.SurvivorsSentBy(0, f.OfflinePeriodAt(w.Call).To) {
		return false
	}
	return 2*f.backlogAt(w.Call) > f.lossPattern().peakBacklog
}

// backlogAt counts the surviving messages that were waiting at a time.
func (f *Finder) backlogAt(at int64) int {
	delivered, _ := slices.BinarySearch(f.lossPattern().deliveries, at)
	return f.SurvivorsSentBy(0, at) - delivered
}

func (f *Finder) lossPattern() *lossPattern {
	if f.pattern != nil {
		return f.pattern
	}
	p, q := new(lossPattern), f.Run.Queue()
	f.pattern = p
	outlived, unexposed := 0, 0 // lost messages that waited through a restart, and surviving ones that did not
	for i := range q.Enqueues {
		s := &q.Enqueues[i]
		if d := q.FirstDelivery(s.Value); d != nil && s.Type == histories.OK {
			p.deliveries = append(p.deliveries, d.Return)
			if !f.Run.Timeline.Any(timeline.Between(s.Call, d.Return), records.StopsProcess) {
				unexposed++
			}
		}
	}
	slices.Sort(p.deliveries)
	for _, at := range p.deliveries {
		p.peakBacklog = max(p.peakBacklog, f.backlogAt(at))
	}
	for a := range f.Judgement.Report.All() {
		switch l := f.queueLossOf(a); {
		case l == nil || l.MayFollowFault || len(disktrace.Of(f.Run.Whole()).Copies(l.Write.Value, l.Write.Call)) == 0:
		case len(l.outlivedAt) == 0 || q.FirstDelivery(l.Write.Value) != nil || f.mayExceedLimit(l.Write):
			p.dropsWhileRunning = true
		default:
			outlived++
		}
	}
	exposed := len(p.deliveries) - unexposed + outlived
	p.followsRestarts = outlived*unexposed >= minExpectedLosses*exposed
	return p
}
