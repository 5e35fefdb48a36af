package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
)

func TestCauseDescribesOnlyItsExample(t *testing.T) {
	violation := checker.Anomaly{Class: checker.Invariant, Part: -1, Rule: "commit-quorum", Node: "n1", At: 5}
	otherRule := violation
	otherRule.Rule = "leader-completeness"
	located := judge.Cause{Class: checker.Invariant, Location: &judge.Location{Anomaly: judge.Fingerprint(&violation)}}
	require.True(t, located.Describes(&violation))
	require.False(t, located.Describes(&otherRule))

	explained := judge.Cause{Class: checker.TornTransaction, Txns: []int64{3}, Text: "A marker was lost."}
	require.True(t, explained.Describes(&checker.Anomaly{Class: checker.TornTransaction, Txns: []int64{3}, Explanation: "it is torn"}))
	require.False(t, explained.Describes(&checker.Anomaly{Class: checker.TornTransaction, Txns: []int64{4}, Explanation: "it is torn"}))
}
