package harness

import (
	"slices"
	"time"

	"github.com/assay-project/assay/histories"
)

// shouldGiveUp reports whether to abandon the final read of a partition, or the scan of one
// replica, before its timeout. That happens only in real-time runs whose cluster failed to recover,
// since the cluster has already had the whole recovery timeout. Without a quorum, a read ends at
// its first failure.
func (fr *finalReader) shouldGiveUp() bool {
	if fr.failures > 0 && fr.hasLostQuorum() {
		return true
	}
	if fr.result.Recovered || fr.test.Settle == 0 || fr.failures == 0 {
		return false
	}
	persistent := fr.failures > 1 && time.Since(fr.endOffsets.stageStart) >= attemptTimeout
	switch fr.Op.F {
	case histories.Scan, histories.GetLocal:
		// NoteAway marks a node that was still unresponsive after the recovery timeout.
		return persistent || slices.ContainsFunc(fr.nemesisOps(), func(op histories.Op) bool {
			return op.F == histories.Note && op.Fault == histories.NoteAway && op.Node == fr.Op.Node
		})
	case histories.Final:
		return persistent && fr.endOffsets.get(fr.Op.Part) == 0 // the partition has served no probe or read
	}
	return false
}
