package invariants_test

import (
	"testing"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
)

func TestCompletenessClaimAfterPowerLoss(t *testing.T) {
	stories(t, "claim-after-power-loss", run, checkedWith(t, masterSlave(both, true),
		invariants.LeaderCompleteness(), invariants.CompletenessClaimAfterPowerLoss(2)))
}

func TestCompletenessClaimAfterLoss(t *testing.T) {
	stories(t, "claim-after-loss", run, func(f *forger, _ string) checker.Result {
		return f.checkWith(t, masterSlave(both, false), invariants.LeaderCompleteness(),
			invariants.CompletenessClaimAfterLoss(true))
	})
}

func TestReplicaAckTruthful(t *testing.T) {
	stories(t, "replica-ack", run, checkedBy(t, invariants.ReplicaAckTruthful(true)))
}

func TestResetKeepsCommitted(t *testing.T) {
	stories(t, "log-reset", run, checkedBy(t,
		invariants.ResetKeepsCommitted()))
}

func TestHighWatermarkMonotonic(t *testing.T) {
	names := func(epoch int64, node string) bool { return node == []string{"n1", "n2", "n3"}[epoch%3] }
	stories(t, "high-watermark", run, checkedBy(t, invariants.HighWatermarkMonotonic(),
		invariants.HighWatermarkMonotonicOnFollowers(names), invariants.EpochStartsOnce()))
}
