package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// isExempt reports whether an exemption covers an anomaly whose witnesses are at 3 and 10 ms.
func isExempt(p contract.Promise, losses []checker.Loss, a checker.Anomaly) bool {
	a.Witnesses = []int64{3, 10}
	got := judgeWith(judge.Input{History: lostTailHistory().h, Promise: p}, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}, Losses: losses})
	return got.Anomalies[0].Permitted
}

func TestLostOffsetsExplainConsumerGroupAnomalies(t *testing.T) {
	inLog := contract.Promise{Offsets: contract.Offsets{InLog: true}}
	lossy := inLog
	lossy.Permitted = contract.Anytime("why", checker.LostWrite)
	for _, class := range []checker.Class{checker.OffsetRegress, checker.Reprocessed, checker.TwoOwners, checker.StaleCommit} {
		a := newAnomaly(class, nil, []int64{2, 4})
		require.True(t, isExempt(lossy, nil, a), class)
		require.False(t, isExempt(inLog, nil, a), "nothing may be lost")
		require.False(t, isExempt(contract.Promise{Permitted: lossy.Permitted}, nil, a), "the offsets are not in the log")
		require.True(t, isExempt(inLog, []checker.Loss{{Offsets: true, From: 4e6, Until: 5e6}}, a), class)
		require.False(t, isExempt(lossy, []checker.Loss{{From: 4e6, Until: 5e6, Last: 9}}, a), "only messages were lost")
		require.False(t, isExempt(lossy, []checker.Loss{{Offsets: true, From: 1e6, Until: 2e6}}, a), "the lost entries predate the anomaly")
	}
	stronger := lossy
	stronger.Offsets.Log = contract.All()
	require.False(t, isExempt(stronger, nil, newAnomaly(checker.OffsetRegress, nil, []int64{2, 4})), "only messages with weaker acks may be lost")
	require.False(t, isExempt(lossy, nil, newAnomaly(checker.PhantomOffset, nil, []int64{2})))
	lost := newAnomaly(checker.LostWrite, []int64{12}, []int64{2})
	require.False(t, isExempt(inLog, []checker.Loss{{Offsets: true, Full: true, Until: 1e9, Last: 9}}, lost), "lost offsets excuse no message")
}

func TestGenerationsRestartAfterAllOffsetsAreLost(t *testing.T) {
	inLog, twoOwners := contract.Promise{Offsets: contract.Offsets{InLog: true}}, newAnomaly(checker.TwoOwners, nil, nil)
	all := checker.Loss{Offsets: true, Full: true, From: 1e6, Until: 2e6}
	require.True(t, isExempt(inLog, []checker.Loss{all}, twoOwners))
	require.False(t, isExempt(inLog, []checker.Loss{all}, newAnomaly(checker.StaleCommit, nil, nil)))
	all.First = 1
	require.False(t, isExempt(inLog, []checker.Loss{all}, twoOwners), "some offsets are left")
}

func TestSkipNeedsALossAtItsOffset(t *testing.T) {
	lossy := contract.Promise{Permitted: contract.Anytime("why", checker.LostWrite)}
	require.True(t, isExempt(lossy, nil, newAnomaly(checker.SkippedMessage, []int64{22, 12}, []int64{2})))
	require.False(t, isExempt(lossy, nil, newAnomaly(checker.SkippedMessage, []int64{22}, []int64{2})))
	require.False(t, isExempt(contract.Promise{}, nil, newAnomaly(checker.SkippedMessage, []int64{22, 12}, []int64{2})))

	moved := stubChecker{Anomalies: []checker.Anomaly{newAnomaly(checker.SkippedMessage, []int64{25, 15}, []int64{5})}}
	for _, lossy.Resends = range []bool{false, true} {
		got := judgeWith(judge.Input{History: retriedHistory().h, Promise: lossy}, moved)
		require.Equal(t, lossy.Resends, got.Anomalies[0].Permitted, "only a retry stores a lost message again")
	}
}

func TestUnspecifiedMessageLossDoesNotCoverOffsetCommits(t *testing.T) {
	unspecified := contract.Doubtful(contract.Anytime("why", checker.LostWrite))
	exit := func(log contract.Rule) int {
		p := contract.Promise{Permitted: unspecified, Offsets: contract.Offsets{InLog: true, Log: log}}
		lost := stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{newAnomaly(checker.OffsetRegress, nil, []int64{2, 4})}}
		return judgeWith(judge.Input{History: lostTailHistory().h, Promise: p}, lost).Exit
	}
	require.Equal(t, judge.ExitInvalid, exit(contract.All()))
	require.Equal(t, judge.ExitUnknown, exit(unspecified))
}

func TestConsumerGroupExemptions(t *testing.T) {
	for class, exemptClass := range map[checker.Class]checker.Class{
		checker.Reprocessed: checker.OffsetRegress, checker.StuckGroup: checker.Stall, checker.TwoOwners: checker.TwoOwners,
	} {
		a := newAnomaly(class, nil, nil)
		require.True(t, isExempt(contract.Promise{Permitted: contract.Anytime("why", exemptClass)}, nil, a), class)
		require.False(t, isExempt(contract.Promise{Permitted: contract.Anytime("why", checker.Duplicate)}, nil, a), class)
	}
}

func TestOffsetsStoredOutsideTheLog(t *testing.T) {
	regress := newAnomaly(checker.OffsetRegress, nil, []int64{2, 4})
	allowedDuring := func(from, until int64) contract.Promise {
		return contract.Promise{Offsets: contract.Offsets{Beside: true}, Permitted: func(contract.Facts) []contract.Permit {
			return contract.Permits(checker.OffsetRegress, "why", []contract.Span{{Group: 7, From: from, Until: until}})
		}}
	}
	require.True(t, isExempt(allowedDuring(4e6, 5e6), nil, regress), "a fault came between the commit and the offset fetch")
	require.False(t, isExempt(allowedDuring(1e6, 2e6), nil, regress), "the commit came after the fault")

	phantom, truncation := newAnomaly(checker.PhantomOffset, nil, []int64{2}), []checker.Loss{{First: 2, Last: 5}}
	require.True(t, isExempt(allowedDuring(0, 0), truncation, phantom), "the offset was reset to the truncation point")
	require.False(t, isExempt(allowedDuring(0, 0), []checker.Loss{{First: 3, Last: 5}}, phantom))
	require.False(t, isExempt(contract.Promise{Offsets: contract.Offsets{InLog: true}}, truncation, phantom))
}

func TestCoordinatorMovesWithoutAFault(t *testing.T) {
	permitted := func(moves bool, second string) bool {
		b := histtest.New()
		for _, node := range []string{"n1", second} {
			op := histories.New(histories.Invoke, 1, histories.Committed)
			op.Node = node
			b.Did(op)
			op.Type = histories.OK
			b.Did(op)
		}
		a := newAnomaly(checker.OffsetRegress, nil, []int64{2, 4})
		a.Witnesses = []int64{0, 3}
		in := judge.Input{History: b.History(), Promise: contract.Promise{Offsets: contract.Offsets{Beside: true, Moves: moves}}}
		return judgeWith(in, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}}).Anomalies[0].Permitted
	}
	require.True(t, permitted(true, "n2"))
	require.False(t, permitted(true, "n1"))
	require.False(t, permitted(false, "n2"))
}
