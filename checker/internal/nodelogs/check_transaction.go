package nodelogs

import (
	"fmt"
	"math"

	"github.com/assay-project/assay/histories"
)

// This file checks the responses of a transaction coordinator.

// maxProducerEpoch is the epoch after which a transactional ID continues with a new producer ID.
const maxProducerEpoch = math.MaxInt16 - 1

func (r response) checkTransaction(v view) error {
	before, after := r.request.Transactor, r.op.Transactor
	if !r.hasContents || before == nil || after == nil || before.Epoch >= maxProducerEpoch {
		return ErrUnchecked
	}
	if r.op.F == histories.InitTxn {
		return r.checkEpochGrant(v)
	}
	for log := range v.versions {
		s := log.record(histories.StateTxn, after.ID)
		isProducer := s != nil && s.Producer == after.ProducerID && s.Epoch == after.Epoch
		if isProducer && s.Decision == r.op.F && epochIn(log.prev, after) <= after.Epoch {
			return nil
		}
	}
	return fmt.Errorf("acknowledged the %s of transaction %d in epoch %d of %s, but its log did not have that decision",
		r.op.F, r.op.Txn, after.Epoch, after.ID)
}

// checkEpochGrant looks for the record that raised the epoch. One write can combine several grants.
func (r response) checkEpochGrant(v view) error {
	granted := r.op.Transactor
	isResuming := r.request.Transactor.ProducerID > 0 // its retry gets the same epoch again (KIP-360)
	for x := range v.appended {
		s, earlier := x.written(histories.StateTxn, granted.ID), epochIn(x.prev, granted)
		isStored := s != nil && s.Producer == granted.ProducerID && s.Epoch >= granted.Epoch
		isUnused := earlier < granted.Epoch || isResuming && earlier == granted.Epoch
		if isStored && isUnused {
			return nil
		}
	}
	return fmt.Errorf("gave %s the producer ID %d and epoch %d, which were not the next ones in its log", granted.ID, granted.ProducerID, granted.Epoch)
}

// epochIn returns the epoch that a log has for a producer: -1 if it may begin with any epoch, and
// more than any epoch if its transactional ID belongs to another producer ID.
func epochIn(log *batch, producer *histories.Transactor) int64 {
	switch s := log.record(histories.StateTxn, producer.ID); {
	case s == nil, s.Epoch >= maxProducerEpoch:
		return -1
	case s.Producer != producer.ProducerID:
		return math.MaxInt64
	default:
		return s.Epoch
	}
}
