package invariants_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

func TestRules(t *testing.T) {
	runScenarios(t, "rules", newMasterSlaveRun, checkWithPolicy(t, masterSlavePolicy(twoFlushedCopies, false), masterSlaveRules()...))
}

func TestEmptyEventLog(t *testing.T) {
	r := invariants.New(invariants.Config{}, masterSlaveRules()...).Check(context.Background(), histories.History{})
	require.Equal(t, checker.Unknown, r.Verdict)
}

// If a creation is rejected because the old topic still exists, the operator may delete that topic.
// A rejected deletion does not justify deleting it.
func TestTopicDeletionAfterRejectedRequest(t *testing.T) {
	for opKind, want := range map[string]int{histories.Create: 0, histories.Delete: 1} {
		b := newMasterSlaveRun()
		b.appendTopicChange(8, 0, "n1")
		b.now++
		b.requestTopicChange(opKind, true)
		b.ops[len(b.ops)-1].Type = histories.Fail
		b.appendTopicChange(0, 8, "n1")
		require.Len(t, b.check(t, invariants.TopicDeletionRequested()).Anomalies, want, opKind)
	}
}
