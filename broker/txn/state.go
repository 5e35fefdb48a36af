package txn

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Producer is one incarnation of a transactional id.
type Producer struct {
	ID    int64
	Epoch int16
}

func noProducer() Producer { return Producer{-1, -1} }

// Partition names a topic partition.
type Partition struct {
	Topic string
	Index int32
}

func (p Partition) compare(q Partition) int {
	return cmp.Or(cmp.Compare(p.Topic, q.Topic), cmp.Compare(p.Index, q.Index))
}

// The phases of a transactional id, which Kafka calls its states.
const (
	empty          = kmsg.TransactionStateEmpty
	ongoing        = kmsg.TransactionStateOngoing
	prepareCommit  = kmsg.TransactionStatePrepareCommit
	prepareAbort   = kmsg.TransactionStatePrepareAbort
	completeCommit = kmsg.TransactionStateCompleteCommit
	completeAbort  = kmsg.TransactionStateCompleteAbort
)

const (
	// lastEpoch is the highest epoch that a producer gets. The next is reserved for its markers.
	lastEpoch = math.MaxInt16 - 1
	// maxPartitions bounds one transaction, so that its state fits into a record batch.
	maxPartitions = 10_000
)

var (
	// errCompleting is returned for a request that must wait until the markers are written.
	errCompleting = reject(kerr.ConcurrentTransactions, "the previous transaction is still completing")
	errTooLarge   = reject(kerr.PolicyViolation, "a transaction may have at most %d partitions", maxPartitions)
)

// state is the replicated state of a transactional id. Its methods are the state machine: they do
// no I/O and read no clock. newID returns an unused producer id.
type state struct {
	phase    kmsg.TransactionState
	producer Producer // may begin or continue a transaction
	// previous may not have learned that it was replaced by producer, and may retry its request.
	previous   Producer
	timeout    time.Duration
	partitions []Partition // sorted; never modified in place

	marker           Producer // of the markers, in the prepare phases
	bumped           bool     // the markers' epoch is above that of the transaction's records
	coordinatorEpoch int32    // at least that of every marker sent so far

	started, updated int64 // wall clock, in ms; started is -1 before the first transaction
}

func newState() state { return state{producer: noProducer(), previous: noProducer(), started: -1} }

func (s *state) completing() bool { return s.phase == prepareCommit || s.phase == prepareAbort }
func (s *state) committed() bool  { return s.phase == prepareCommit || s.phase == completeCommit }
func (s *state) idle() bool       { return s.phase != ongoing && !s.completing() }

// retries reports whether p is the producer before the latest epoch bump.
func (s *state) retries(p Producer) bool { return p.ID >= 0 && p == s.previous }

// authorize rejects any producer but the current one.
func (s *state) authorize(p Producer) error {
	switch {
	case s.retries(p): // even if the bump changed the producer id
		return kerr.ProducerFenced
	case p.ID < 0 || p.ID != s.producer.ID:
		return kerr.InvalidProducerIDMapping
	case p.Epoch != s.producer.Epoch:
		return kerr.ProducerFenced
	}
	return nil
}

// bump fences the current producer.
func (s *state) bump(newID func() int64) {
	if s.producer.ID < 0 || s.producer.Epoch >= lastEpoch {
		s.producer = Producer{ID: newID()}
		return
	}
	s.producer.Epoch++
}

// initialize handles InitProducerId. claimed is noProducer for a new instance, which fences all
// others. An ongoing transaction is aborted first, and the request must then be repeated.
func (s *state) initialize(claimed Producer, timeout time.Duration, newID func() int64) error {
	switch {
	case claimed.ID >= 0 && s.producer.ID >= 0 && claimed != s.producer && !s.retries(claimed):
		return kerr.ProducerFenced
	case s.phase == ongoing:
		s.fence(claimed.ID >= 0, newID)
		return errCompleting
	case s.completing():
		return errCompleting
	case !s.retries(claimed):
		s.bump(newID)
	}
	s.phase, s.previous, s.timeout, s.started = empty, claimed, timeout, -1
	return nil
}

// add adds partitions to the producer's transaction, and begins one if necessary.
func (s *state) add(p Producer, partitions []Partition) error {
	if err := s.authorize(p); err != nil {
		return err
	}
	if s.completing() {
		return errCompleting
	}
	all := slices.Concat(s.partitions, partitions)
	slices.SortFunc(all, Partition.compare)
	if all = slices.Compact(all); len(all) > maxPartitions {
		return errTooLarge
	}
	s.phase, s.partitions, s.previous = ongoing, all, noProducer()
	return nil
}

// includes reports whether a partition is part of an ongoing transaction.
func (s *state) includes(p Partition) bool {
	_, found := slices.BinarySearchFunc(s.partitions, p, Partition.compare)
	return found && s.phase == ongoing
}

// end handles EndTxn of the old protocol. The epoch stays the same, so a delayed request cannot be
// told from one for the ongoing transaction (KAFKA-17754).
func (s *state) end(p Producer, commit bool) error {
	if err := s.authorize(p); err != nil {
		return err
	}
	if s.phase != ongoing {
		return s.repeat(commit)
	}
	s.prepare(commit)
	return nil
}

// endV2 handles EndTxn of protocol version 2, which bumps the epoch. A producer may abort when no
// transaction is ongoing, because it cannot know whether a failed Produce began one.
func (s *state) endV2(p Producer, commit bool, newID func() int64) error {
	if s.retries(p) && s.phase != empty {
		return s.repeat(commit)
	}
	switch err := s.authorize(p); {
	case err != nil:
		return err
	case commit && s.phase != ongoing:
		return kerr.InvalidTxnState
	case s.completing():
		return errCompleting
	}
	s.prepareAndBump(commit, newID)
	return nil
}

// repeat accepts a retried EndTxn if it agrees with the decision.
func (s *state) repeat(commit bool) error {
	if s.phase == empty || commit != s.committed() {
		return kerr.InvalidTxnState
	}
	return nil
}

// fence aborts the ongoing transaction on the coordinator's initiative. If resumable, its producer
// may obtain the next epoch.
func (s *state) fence(resumable bool, newID func() int64) {
	s.prepareAndBump(false, newID)
	if !resumable {
		s.previous = noProducer()
	}
}

func (s *state) prepare(commit bool) {
	s.phase, s.marker, s.bumped = prepareAbort, s.producer, false
	if commit {
		s.phase = prepareCommit
	}
}

// prepareAndBump gives the markers the next epoch of the producer id that wrote the records, even if
// the producer continues with a new id.
func (s *state) prepareAndBump(commit bool, newID func() int64) {
	s.prepare(commit)
	s.marker.Epoch++
	s.previous, s.bumped = s.producer, true
	s.bump(newID)
}

// complete records that all partitions have their markers.
func (s *state) complete() {
	if s.committed() {
		s.phase = completeCommit
	} else {
		s.phase = completeAbort
	}
	s.partitions, s.marker = nil, Producer{}
}
