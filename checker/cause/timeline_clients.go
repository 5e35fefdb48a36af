// This file adds to a timeline what clients did with its subject, each at the time of its response.

package cause

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// decisiveWitnesses is the number of decisive witnesses at each end of an anomaly's list.
const decisiveWitnesses = 2

// addResponses adds the reads of the subject's offsets, and the sends of each message that was seen there.
func (b *timelineBuilder) addResponses() {
	s := &b.subject
	var reads []step
	if part := b.run.Part(s.part); part != nil {
		for _, i := range part.Sends {
			if send := &b.run.Sends[i]; slices.Contains(s.offsets, send.Offset) {
				s.values = appendNew(s.values, send.Value)
			}
		}
		for _, offset := range s.offsets {
			reads = append(reads, b.readsAt(offset)...)
		}
	}
	for _, value := range s.values {
		if i := b.run.SendOf(value); i >= 0 && s.txn == 0 { // addRequests has the sends of a transaction
			outcome := step{sighting: sendOutcome(&b.run.Sends[i]), kind: StepSeen, relevance: decisive}
			if b.run.Sends[i].Type != histories.OK && b.run.Sends[i].Type != histories.Weak {
				outcome.relevance = background
			}
			b.add(outcome)
		}
	}
	for _, read := range reads {
		b.add(read)
	}
}

// sendOutcome describes how a send ended.
func sendOutcome(s *recorded.Send) sighting {
	node := recorded.OrSystem(s.Node)
	switch {
	case s.Type == histories.OK || s.Type == histories.Weak:
		return ackSighting(s)
	case s.Done == histories.Unset:
		return sightingf(s.Call, s.Node, "message %d was sent to partition %d, and never answered", s.Value, s.Part)
	case s.Type == histories.Fail:
		return sightingf(s.Return, s.Node, "%s rejected message %d for partition %d", node, s.Value, s.Part)
	}
	return sightingf(s.Return, s.Node, "the send of message %d to partition %d ended with an unknown outcome", s.Value, s.Part)
}

// readsAt returns each node's reads that found something else at an offset than the one before, and
// the last of each kind. It adds the messages that they found to the subject.
func (b *timelineBuilder) readsAt(offset int64) (steps []step) {
	type reader struct {
		node   string
		isScan bool
	}
	var readers []reader
	latest, lastResult := make(map[reader]*recorded.Read), make(map[reader]int64)
	emit := func(r *recorded.Read) {
		found := b.describeOffset(r, offset)
		steps = append(steps, step{sighting: sighting{at: r.Return, node: r.Node, text: describeRead(r) + " " + found}, kind: StepSeen})
	}
	for _, r := range b.readsOf(b.subject.part) {
		rest, occupied := messagesFrom(r, offset)
		endsEarlier := r.F != histories.Poll && r.HW >= 0 && r.HW <= offset && r.Return > b.onset.lastGood.at
		if r.From > offset || len(rest) == 0 && !endsEarlier {
			continue
		}
		by, result := reader{r.Node, r.F == histories.Scan}, int64(histories.Unset)
		if occupied {
			result = rest[0].Value
			b.subject.values = appendNew(b.subject.values, result)
		}
		if previous, known := lastResult[by]; known && previous == result {
			latest[by] = r
			continue
		}
		if latest[by] != nil {
			emit(latest[by])
		}
		emit(r)
		readers, latest[by], lastResult[by] = appendNew(readers, by), nil, result
	}
	for _, by := range readers {
		if latest[by] != nil {
			emit(latest[by])
		}
	}
	return steps
}

func (b *timelineBuilder) describeOffset(r *recorded.Read, offset int64) string {
	switch rest, occupied := messagesFrom(r, offset); {
	case occupied:
		return fmt.Sprintf("returned %s at offset %d", recorded.DescribeValue("message", rest[0].Value), offset)
	case len(rest) > 0:
		return fmt.Sprintf("skipped offset %d and continued at offset %d", offset, rest[0].Offset)
	}
	return fmt.Sprintf("found that the log ends at offset %d", r.HW)
}

// addWitnesses adds the operations that prove the anomaly.
func (b *timelineBuilder) addWitnesses() {
	ops := b.witnessedOps(b.anomaly)
	// A divergence cites the scans that found it, which may be about another offset than the subject's.
	areSpecific := b.anomaly.Class != checker.ReplicaDivergence || len(b.subject.offsets) == 0
	for i, op := range ops {
		s := step{sighting: opSighting(op), kind: StepRequest, witness: true}
		if isAtEnd := i < decisiveWitnesses || i >= len(ops)-decisiveWitnesses; isAtEnd && areSpecific {
			s.relevance = decisive
		}
		b.add(s)
	}
}

// addRequests adds the operations on the subject's key, or those of its transaction and the requests of
// the same producer to its coordinator.
func (b *timelineBuilder) addRequests() {
	s := &b.subject
	if s.key == 0 && s.txn == 0 {
		return
	}
	producer := ""
	if txn := b.run.Txn(s.txn); txn != nil {
		producer = txn.By.ID
	}
	listed := make(map[int64]bool)
	for _, index := range b.anomaly.Witnesses {
		listed[index] = true
	}
	for invoke, done := range b.run.Walk() {
		op := cmp.Or(done, invoke)
		toCoordinator := invoke.F == histories.InitTxn || invoke.F == histories.CommitTxn || invoke.F == histories.AbortTxn
		isOwn := s.txn != 0 && invoke.Txn == s.txn
		isProducers := toCoordinator && producer != "" && invoke.Transactor != nil && invoke.Transactor.ID == producer
		mayHaveUsedKey := s.txn == 0 && invoke.Key == s.key && op.Type != histories.Fail
		if isRelevant := isOwn || isProducers || mayHaveUsedKey; !isRelevant || done != nil && listed[done.Index] {
			continue
		}
		request := step{sighting: opSighting(op), kind: StepRequest}
		switch {
		case isOwn && toCoordinator:
			request.relevance = decisive
		case isOwn:
			request.relevance = nearby
		}
		b.add(request)
	}
}
