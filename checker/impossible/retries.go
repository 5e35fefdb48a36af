// This file checks the deliberate retries of acknowledged batches (histories.Retry).

package impossible

import (
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// checkRetry checks that a leader recognized a batch that is in the log.
func (cs *checkState) checkRetry(inv, done *histories.Op) {
	i := cs.run.SendOf(inv.Value)
	if !cs.survivedFullAck(i) || cs.isAfterTopicDeletion(done) {
		return
	}
	if cs.run.Timeline.Any(timeline.Until(done.Time), timeline.On(done.Node), timeline.Harming(histories.HarmBits)) {
		return // its producer state may be corrupt
	}
	s := &cs.run.Sends[i]
	where, witnesses := violation{retryRecognized, s.Part, done.Node, done.Time}, []int64{s.Invoke, s.Done, inv.Index, done.Index}
	isMisplaced := done.Type == histories.OK && done.Offset != histories.Unset && done.Offset != s.Offset
	isRejected := done.ErrorCode() == histories.CodeOutOfOrderSequence
	switch {
	case isMisplaced:
		cs.report(where, witnesses, "%s acknowledged a retry of message %d of partition %d at offset %d, although the log has it at offset %d",
			done.Node, s.Value, s.Part, done.Offset, s.Offset)
	case !isRejected || !cs.provablyHad(done.Node, exposedMessage{s, s.Node, s.Done}, timeline.Between(inv.Time, done.Time)):
	case cs.countLaterBatches(s, done.Index) == 0:
		cs.report(where, witnesses, "%s rejected a retry of message %d of partition %d as out of order, "+
			"although it is its producer's last batch, and the log has it at offset %d",
			done.Node, s.Value, s.Part, s.Offset)
	case cs.keptProducerState(s, done) && cs.countLaterBatches(s, done.Index) < rememberedBatches:
		cs.report(where, witnesses, "%s rejected a retry of message %d of partition %d as out of order, "+
			"although it had just acknowledged it at offset %d, and must remember a producer's last %d batches",
			done.Node, s.Value, s.Part, s.Offset, rememberedBatches)
	}
}

// rememberedBatches is how many batches of a producer a leader must recognize: the requests that an
// idempotent producer may have in flight.
const rememberedBatches = 5

// keptProducerState reports whether the node that acknowledged a send cannot have rebuilt its producer
// state before a response. It may then forget all batches but the last, as Kafka's snapshots do.
func (cs *checkState) keptProducerState(s *recorded.Send, done *histories.Op) bool {
	tooSoonForAFailover := done.Time-s.Call < minReelectionTime
	return s.Node == done.Node && tooSoonForAFailover && !cs.run.Timeline.Any(timeline.Between(s.Call, done.Time))
}

// countLaterBatches counts the later batches of a send's producer that can have been stored before an op.
func (cs *checkState) countLaterBatches(s *recorded.Send, index int64) int {
	later := make(map[int64]bool) // by the index of their invocation
	for _, i := range cs.run.Part(s.Part).Sends {
		other := &cs.run.Sends[i]
		// With retries enabled, each process has its own producer, whatever Producer says.
		sameProducer := other.Proc == s.Proc || s.Producer != 0 && other.Producer == s.Producer
		isEarlier := other.Return < s.Call || other.Offset != histories.Unset && other.Offset < s.Offset
		mayBeStored := other.Type != histories.Fail && other.Invoke < index
		if sameProducer && other.Invoke != s.Invoke && !isEarlier && mayBeStored {
			later[other.Invoke] = true
		}
	}
	return len(later)
}
