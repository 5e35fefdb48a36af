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

// ruled reports whether an anomaly of a group is permitted. Its witnesses are at 3 and 10 ms.
func ruled(p contract.Promise, losses []checker.Loss, a checker.Anomaly) bool {
	a.Witnesses = []int64{3, 10}
	got := judged(judge.Input{History: torn().h, Promise: p}, says{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}, Losses: losses})
	return got.Anomalies[0].Permitted
}

func TestGroupFollowsTheLossOfItsOffsets(t *testing.T) {
	inLog := contract.Promise{Offsets: contract.Offsets{InLog: true}}
	loses := inLog
	loses.Permitted = contract.Anytime("why", checker.LostWrite)
	for _, class := range []checker.Class{checker.OffsetRegress, checker.Reprocessed, checker.TwoOwners, checker.StaleCommit} {
		a := anomaly(class, nil, []int64{2, 4})
		require.True(t, ruled(loses, nil, a), class)
		require.False(t, ruled(inLog, nil, a), "nothing may be lost")
		require.False(t, ruled(contract.Promise{Permitted: loses.Permitted}, nil, a), "the offsets are not in the log")
		require.True(t, ruled(inLog, []checker.Loss{{Offsets: true, From: 4e6, Until: 5e6}}, a), class)
		require.False(t, ruled(loses, []checker.Loss{{From: 4e6, Until: 5e6, Last: 9}}, a), "only messages were lost")
		require.False(t, ruled(loses, []checker.Loss{{Offsets: true, From: 1e6, Until: 2e6}}, a), "what was lost is older")
	}
	stronger := loses
	stronger.Offsets.Log = contract.All()
	require.False(t, ruled(stronger, nil, anomaly(checker.OffsetRegress, nil, []int64{2, 4})), "only what producers ask for may be lost")
	require.False(t, ruled(loses, nil, anomaly(checker.PhantomOffset, nil, []int64{2})))
	lost := anomaly(checker.LostWrite, []int64{12}, []int64{2})
	require.False(t, ruled(inLog, []checker.Loss{{Offsets: true, Full: true, Until: 1e9, Last: 9}}, lost), "lost offsets excuse no message")
}

func TestGroupCountsAnewWithoutAnyOffset(t *testing.T) {
	inLog, twice := contract.Promise{Offsets: contract.Offsets{InLog: true}}, anomaly(checker.TwoOwners, nil, nil)
	all := checker.Loss{Offsets: true, Full: true, From: 1e6, Until: 2e6}
	require.True(t, ruled(inLog, []checker.Loss{all}, twice))
	require.False(t, ruled(inLog, []checker.Loss{all}, anomaly(checker.StaleCommit, nil, nil)))
	all.First = 1
	require.False(t, ruled(inLog, []checker.Loss{all}, twice), "some offsets are left")
}

func TestSkipFollowsOnlyTheLossAtItsOffset(t *testing.T) {
	loses := contract.Promise{Permitted: contract.Anytime("why", checker.LostWrite)}
	require.True(t, ruled(loses, nil, anomaly(checker.SkippedMessage, []int64{22, 12}, []int64{2})))
	require.False(t, ruled(loses, nil, anomaly(checker.SkippedMessage, []int64{22}, []int64{2})))
	require.False(t, ruled(contract.Promise{}, nil, anomaly(checker.SkippedMessage, []int64{22, 12}, []int64{2})))

	moved := says{Anomalies: []checker.Anomaly{anomaly(checker.SkippedMessage, []int64{25, 15}, []int64{5})}}
	for _, loses.Resends = range []bool{false, true} {
		got := judged(judge.Input{History: retried().h, Promise: loses}, moved)
		require.Equal(t, loses.Resends, got.Anomalies[0].Permitted, "only a retry stores a lost message again")
	}
}

func TestDoubtsOfProducersExcuseNoLostCommit(t *testing.T) {
	doubt := contract.Doubtful(contract.Anytime("why", checker.LostWrite))
	exit := func(log contract.Rule) int {
		p := contract.Promise{Permitted: doubt, Offsets: contract.Offsets{InLog: true, Log: log}}
		lost := says{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{anomaly(checker.OffsetRegress, nil, []int64{2, 4})}}
		return judged(judge.Input{History: torn().h, Promise: p}, lost).Exit
	}
	require.Equal(t, judge.ExitInvalid, exit(contract.All()))
	require.Equal(t, judge.ExitUnknown, exit(doubt))
}

func TestPermitsOfGroups(t *testing.T) {
	for class, by := range map[checker.Class]checker.Class{
		checker.Reprocessed: checker.OffsetRegress, checker.StuckGroup: checker.Stall, checker.TwoOwners: checker.TwoOwners,
	} {
		a := anomaly(class, nil, nil)
		require.True(t, ruled(contract.Promise{Permitted: contract.Anytime("why", by)}, nil, a), class)
		require.False(t, ruled(contract.Promise{Permitted: contract.Anytime("why", checker.Duplicate)}, nil, a), class)
	}
}

func TestOffsetsBesideTheLog(t *testing.T) {
	regress := anomaly(checker.OffsetRegress, nil, []int64{2, 4})
	during := func(from, until int64) contract.Promise {
		return contract.Promise{Offsets: contract.Offsets{Beside: true}, Permitted: func(contract.Facts) []contract.Permit {
			return contract.Permits(checker.OffsetRegress, "why", []contract.Span{{Group: 7, From: from, Until: until}})
		}}
	}
	require.True(t, ruled(during(4e6, 5e6), nil, regress), "a fault came between the commit and the question")
	require.False(t, ruled(during(1e6, 2e6), nil, regress), "the commit came after the fault")

	phantom, cut := anomaly(checker.PhantomOffset, nil, []int64{2}), []checker.Loss{{First: 2, Last: 5}}
	require.True(t, ruled(during(0, 0), cut, phantom), "the offset went back with the log")
	require.False(t, ruled(during(0, 0), []checker.Loss{{First: 3, Last: 5}}, phantom))
	require.False(t, ruled(contract.Promise{Offsets: contract.Offsets{InLog: true}}, cut, phantom))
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
		a := anomaly(checker.OffsetRegress, nil, []int64{2, 4})
		a.Witnesses = []int64{0, 3}
		in := judge.Input{History: b.History(), Promise: contract.Promise{Offsets: contract.Offsets{Beside: true, Moves: moves}}}
		return judged(in, says{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a}}).Anomalies[0].Permitted
	}
	require.True(t, permitted(true, "n2"))
	require.False(t, permitted(true, "n1"))
	require.False(t, permitted(false, "n2"))
}
