// Bounds the tracker's memory by retiring (discarding) operations after each window. A window is a
// history of the recent operations, which is checked while the run continues.
//
// A send is pending until a read shows its outcome, and intact if nothing is wrong with it. An
// intact send is checked again in the following windows, so windows overlap. It is then discarded,
// unless it is kept as a sample: one of a few old sends that are still read back to detect the loss
// of old data.

package live

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// Limits on the tracked operations. Each count is divided equally among the partitions.
const (
	OverlapTime     = 5 * time.Minute // how long an intact send stays in the windows
	OverlapSends    = 7500            // how many intact sends stay
	MaxSends        = 20_000          // including the pending ones
	maxPolls        = 5000            // kept for pending sends
	MaxSamples      = 256
	MinPerPartition = 4 // lower bound on a partition's share of each count
)

func (t *tracker) perPartition(count int) int { return max(MinPerPartition, count/len(t.parts)) }

// retire forgets the operations that later windows do not need. It returns the number of
// acknowledged messages that it had to forget unchecked.
func (b *windowBuilder) retire(reads []*partitionRead, anomalies []checker.Anomaly) (unverified int) {
	reported, horizon := b.reportedSends(anomalies), b.began.time-int64(OverlapTime)
	finished := func(s *send) bool {
		state := b.states[s]
		return state != Pending && (state != Intact || reported[s])
	}
	oldest := horizon
	for _, r := range reads {
		p := r.part
		b.retirePolls(r)
		b.retireFailed(p)
		p.sends, p.samples = b.drop(p.sends, len(p.sends), finished), b.drop(p.samples, len(p.samples), finished)
		b.retireOld(p, horizon)
		unverified += b.enforceLimit(p)
		if len(p.sends) > 0 {
			oldest = min(oldest, p.sends[0].inv.Time)
		}
		if r.err == nil {
			p.logStartOffset, p.checkedEnd = 0, r.nextOffset
		}
	}
	b.trimEvents(oldest - int64(MaxWindowInterval))
	b.opsSinceWindow = 0
	return unverified
}

// reportedSends returns the sends that would cause an anomaly to be reported again in the next
// window. It returns nil after a loss, because the messages that replaced the lost ones must still
// be tracked.
func (b *windowBuilder) reportedSends(anomalies []checker.Anomaly) map[*send]bool {
	sends := make(map[*send]bool)
	for i := range anomalies {
		if anomalies[i].Class == checker.LostWrite {
			return nil
		}
		for _, v := range anomalies[i].Values {
			sends[b.byValue[v]] = true
		}
	}
	return sends
}

// drop forgets up to n sends that match, oldest first, and returns the others.
func (t *tracker) drop(sends []*send, n int, match func(*send) bool) []*send {
	return slices.DeleteFunc(sends, func(s *send) bool {
		if n <= 0 || !match(s) {
			return false
		}
		n--
		t.forget(s)
		return true
	})
}

// retirePolls keeps the polls that the window did not cover, or that returned a pending message.
func (b *windowBuilder) retirePolls(r *partitionRead) {
	isPending := func(m histories.Message) bool {
		s := b.byValue[m.Value]
		return s != nil && b.states[s] == Pending
	}
	polls := slices.DeleteFunc(r.part.polls, func(poll *opPair) bool {
		return poll.done.Index < b.began.index && !slices.ContainsFunc(poll.done.Msgs, isPending)
	})
	earlier := 0
	for earlier < len(polls) && polls[earlier].done.Index < b.began.index {
		earlier++
	}
	r.part.polls = slices.Delete(polls, 0, max(0, earlier-b.perPartition(maxPolls)))
}

// retireFailed discards the unsuccessful sends that precede a removed or lost send. The
// acknowledged sends among them are being discarded too, so the remaining series of failures would
// look like an outage.
func (b *windowBuilder) retireFailed(p *partition) {
	last := int64(-1)
	for _, s := range p.sends {
		if state := b.states[s]; state == BelowLogStart || state == Lost {
			last = s.inv.Index
		}
	}
	p.sends = b.drop(p.sends, len(p.sends), func(s *send) bool {
		return s.inv.Index < last && !s.hasOffset() && b.states[s] == Intact
	})
}

// retireOld discards the intact sends that began before horizon (in ns), and the oldest ones in
// excess of the partition's share of OverlapSends. It keeps the first acknowledged one of these as
// a sample, and removes another sample if there are then too many.
func (b *windowBuilder) retireOld(p *partition, horizon int64) {
	excess, sampled := len(p.sends)-b.perPartition(OverlapSends), false
	p.sends = slices.DeleteFunc(p.sends, func(s *send) bool {
		if b.states[s] != Intact || excess <= 0 && s.inv.Time >= horizon {
			return false
		}
		excess--
		if !sampled && s.done.Type == histories.OK && s.hasOffset() {
			p.samples, s.sample, sampled = append(p.samples, s), true, true
		} else {
			b.forget(s)
		}
		return true
	})
	if len(p.samples) <= b.perPartition(MaxSamples) {
		return
	}
	// Removing the sample with the closest neighbours keeps the others spread over the log.
	gap := func(i int) int64 { return p.samples[i+1].inv.Time - p.samples[i-1].inv.Time }
	closest := 1
	for i := 2; i < len(p.samples)-1; i++ {
		if gap(i) < gap(closest) {
			closest = i
		}
	}
	b.forget(p.samples[closest])
	p.samples = slices.Delete(p.samples, closest, closest+1)
}

// enforceLimit bounds the sends of a partition that stays unreadable. Unacknowledged ones go first.
// It returns the number of acknowledged messages that it forgot.
func (b *windowBuilder) enforceLimit(p *partition) (unverified int) {
	limit := b.perPartition(MaxSends)
	completedBeforeWindow := func(s *send) bool { return s.complete() && s.done.Index < b.began.index }
	p.sends = b.drop(p.sends, len(p.sends)-limit, func(s *send) bool {
		return completedBeforeWindow(s) && s.done.Type != histories.OK
	})
	p.sends = b.drop(p.sends, len(p.sends)-limit, func(s *send) bool {
		if completedBeforeWindow(s) && !s.checked {
			unverified += len(s.values)
		}
		return completedBeforeWindow(s)
	})
	return unverified
}
