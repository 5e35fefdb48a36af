// This file checks the deliberate retries of acknowledged batches (histories.Retry).

package impossible

import (
	"slices"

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
	case isRejected && cs.isLastBatch(s, done.Index) &&
		cs.provablyHad(done.Node, exposedMessage{s, s.Node, s.Done}, timeline.Between(inv.Time, done.Time)):
		cs.report(where, witnesses, "%s rejected a retry of message %d of partition %d as out of order, "+
			"although it is its producer's last batch, and the log has it at offset %d",
			done.Node, s.Value, s.Part, s.Offset)
	}
}

// isLastBatch reports whether no later batch of a send's producer can have been stored before an op.
// A leader may have forgotten the earlier batches: Kafka's producer snapshots hold only the last one.
func (cs *checkState) isLastBatch(s *recorded.Send, index int64) bool {
	return !slices.ContainsFunc(cs.run.Part(s.Part).Sends, func(i int32) bool {
		other := &cs.run.Sends[i]
		// With retries enabled, each process has its own producer, whatever Producer says.
		sameProducer := other.Proc == s.Proc || s.Producer != 0 && other.Producer == s.Producer
		isEarlier := other.Return < s.Call || other.Offset != histories.Unset && other.Offset < s.Offset
		mayBeStored := other.Type != histories.Fail && other.Invoke < index
		return sameProducer && other.Invoke != s.Invoke && !isEarlier && mayBeStored
	})
}
