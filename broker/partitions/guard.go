package partitions

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Guard is the precondition for appending a transactional batch or a marker.
//
// A batch that is appended after its transaction's marker opens a transaction that no coordinator
// will end. So the leader takes a Guard with Index.Guard, asks the coordinator whether the
// transaction is ongoing, and appends with that Guard. The append fails if a marker arrived in
// between (KIP-890). A Guard that does not come from Index.Guard skips this check.
type Guard struct {
	// V2 selects transaction protocol 2, in which every marker raises the producer epoch.
	V2 bool
	// Verify means that the caller must ask the coordinator before it appends.
	Verify bool

	part *Index // that issued it
	end  int64  // its log end offset at that time
}

// Guard begins the append of a transactional batch. The append may be abandoned.
func (p *Index) Guard(h BatchHeader, v2 bool) Guard {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.producers.find(h.ProducerID)
	if w == nil && !v2 {
		p.producers.noteAttempt(h)
	}
	decided := w != nil && (h.ProducerEpoch < w.epoch || h.ProducerEpoch == w.epoch && w.open())
	return Guard{V2: v2, Verify: !decided, part: p, end: p.next}
}

// attempt is the earliest batch that an unknown producer has tried to append.
type attempt struct {
	epoch    int16
	sequence int32
}

func (ps *producers) noteAttempt(h BatchHeader) {
	first, found := ps.attempts[h.ProducerID]
	if found && h.ProducerEpoch < first.epoch || ps.overtakes(h) {
		return
	}
	if ps.attempts == nil || len(ps.attempts) >= maxProducers {
		ps.attempts = make(map[int64]attempt)
	}
	ps.attempts[h.ProducerID] = attempt{h.ProducerEpoch, h.BaseSequence}
}

// overtakes reports whether an unknown producer has tried to append an earlier batch of the epoch.
func (ps *producers) overtakes(h BatchHeader) bool {
	first, found := ps.attempts[h.ProducerID]
	return found && h.ProducerEpoch == first.epoch && h.BaseSequence > first.sequence
}

// checkTransactional decides about a new transactional batch that producers.check accepts.
func (p *Index) checkTransactional(h BatchHeader, g Guard) error {
	w := p.producers.find(h.ProducerID)
	// A pipelined batch must not overtake a first one whose verification failed. Under the old
	// protocol, sequence numbers continue after an eviction, and in a recreated topic.
	if w == nil && h.BaseSequence > 0 && (g.V2 || p.producers.overtakes(h)) {
		return kerr.OutOfOrderSequenceNumber
	}
	if g.part == nil {
		return nil
	}
	if g.part != p {
		return fmt.Errorf("the log was truncated while the transaction was verified: %w", kerr.NotLeaderForPartition)
	}
	// Under protocol 2, a marker that does not fence the batch belongs to the previous transaction.
	marked := w != nil && w.txn != nil && w.txn.marker >= g.end && (!g.V2 || !g.Verify)
	if marked || !g.Verify && !w.open() || g.Verify && p.producers.evictedMarkers > g.end {
		return fmt.Errorf("the transaction ended before the batch was appended: %w", kerr.InvalidTxnState)
	}
	return nil
}

// checkMarker rejects the markers of earlier transactions and of deposed coordinators. A repeated
// marker is accepted, since a new coordinator cannot know which ones were written (KAFKA-19999).
func (ps *producers) checkMarker(h BatchHeader, v2 bool) error {
	switch w := ps.find(h.ProducerID); {
	case w == nil:
		return nil
	case h.ProducerEpoch < w.epoch:
		return kerr.InvalidProducerEpoch
	case v2 && h.ProducerEpoch == w.epoch && w.open() && w.epoch < math.MaxInt16:
		return kerr.InvalidProducerEpoch // the next transaction runs in this epoch (KAFKA-19446)
	case w.txn != nil && h.coordinatorEpoch < w.txn.coordinatorEpoch:
		return kerr.TransactionCoordinatorFenced
	}
	return nil
}
