package judge_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/linear"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// tailLoss is the loss of the entries that partition 0 stored in a period. All times are in seconds.
func tailLoss(from, until, at int64) checker.Loss {
	return checker.Loss{Parts: []int32{0}, First: 1, Last: 9, From: from * 1e9, Until: until * 1e9, At: at * 1e9, Full: true, Reason: "weak"}
}

// stateLoss is like tailLoss, for the transaction state log.
func stateLoss(from, until, at int64) checker.Loss {
	l := tailLoss(from, until, at)
	l.Transactions, l.Parts = true, nil
	return l
}

func TestACommitMarkerMustBeAbleToReachTheAbortedRecord(t *testing.T) {
	// Transaction 3 aborts at 30 s in partition 0, and is read at 65 s. Transaction n begins at n*10 s.
	for name, c := range map[string]struct {
		commit int64
		part   int32
		losses []checker.Loss
		want   string
	}{
		"earlier and repeated":     {1, 0, []checker.Loss{tailLoss(30, 31, 60), stateLoss(10, 31, 60)}, "3 allowed"},
		"earlier, state intact":    {1, 0, []checker.Loss{tailLoss(30, 31, 60)}, "3 forbidden"},
		"earlier, marker intact":   {1, 0, []checker.Loss{stateLoss(10, 31, 60)}, "3 forbidden"},
		"no commit at all":         {0, 0, []checker.Loss{tailLoss(30, 31, 35), stateLoss(10, 31, 35)}, "3 forbidden"},
		"later":                    {4, 0, []checker.Loss{tailLoss(30, 31, 35)}, "3 allowed"},
		"lost after the read":      {4, 0, []checker.Loss{tailLoss(30, 31, 66)}, "3 forbidden"},
		"later and repeated":       {4, 0, []checker.Loss{tailLoss(30, 31, 60), stateLoss(42, 51, 60)}, "3 allowed"},
		"later, another partition": {4, 1, []checker.Loss{tailLoss(30, 31, 35)}, "3 forbidden"},
		"later and merged":         {6, 1, []checker.Loss{tailLoss(30, 31, 55), stateLoss(30, 51, 55)}, "3 allowed"},
		"after the read":           {7, 0, []checker.Loss{tailLoss(30, 31, 35)}, "3 forbidden"},
	} {
		s := txnScenario{histtest.New()}
		for n := int64(1); n <= 7; n++ {
			switch x := s.begin(n); n {
			case c.commit:
				x.Send(c.part, n).OK(2 * n)
				x.Commit().Done()
			case 3:
				x.Send(0, n).OK(6)
				x.Abort().Done()
			default:
				x.Send(9, n).OK(2 * n)
				x.Abort().Done()
			}
			if n == 6 {
				s.At(65*time.Second).Poll(1, 0, 6).Stable(7).OK(7, histtest.Msgs(6, 3)...)
			}
		}
		assert.Equal(t, []string{c.want}, s.rulings(contract.Promise{}, c.losses...), name)
	}
}

func TestASkipOfARecordThatWasSeenToCommitIsForbidden(t *testing.T) {
	for seen, want := range map[int32]string{-1: "allowed", 0: "forbidden", 1: "forbidden"} { // by partition
		s := txnScenario{histtest.New()}
		x := s.begin(1)
		x.Send(0, 10).OK(0)
		x.Send(1, 11).OK(0)
		s.Send(2, 0, 12).OK(1)
		x.Commit().Info()
		if seen >= 0 {
			s.At(13*time.Second).Poll(5, seen, 0).Stable(1).OK(1, histtest.Msgs(0, 10+int64(seen))...)
		}
		s.At(15*time.Second).Poll(1, 0, 0).Stable(2).OK(3, histtest.Msgs(1, 12)...)
		x = s.begin(2)
		x.Send(0, 20).OK(2)
		x.Commit().Done()
		s.finalReads(0, 4, histtest.Msgs(0, 10, 12, 20), histtest.Msgs(0, 10, 12, 20))
		j := judgeWith(judge.Input{History: s.History(), NoScans: true}, order.New(),
			stubChecker{Verdict: checker.Valid, Losses: []checker.Loss{tailLoss(10, 11, 18)}})
		assert.Equal(t, want, rulingOn(t, j, checker.PollSkip), seen)
	}
}

func TestALostMarkerDoesNotExplainALaterSendByAZombie(t *testing.T) {
	s := newEpochScenario(func(s *epochScenario) { s.second.Epoch++ })
	zombie := s.start(1, s.first)
	zombie.Send(0, 10).OK(0)
	x := s.start(2, s.second)
	s.At(30 * time.Second)
	x.Send(0, 20).OK(1)
	x.Commit().Done()
	s.At(40 * time.Second)
	zombie.Send(0, 11).OK(3)
	zombie.Commit().Info()
	visible := append(histtest.Msgs(0, 10, 20), histories.Message{Offset: 3, Value: 11})
	s.finalReads(0, 5, visible, visible)
	assert.Equal(t, []string{"1 forbidden"}, s.rulings(contract.Promise{}, tailLoss(20, 21, 25)))
}

func TestCompactionMayRemoveARecordUntilItsAbortMarkerIsLost(t *testing.T) {
	abort, commit := (*histtest.Txn).Abort, (*histtest.Txn).Commit
	for name, c := range map[string]struct {
		end      func(*histtest.Txn) *histtest.Pending
		compacts bool
		lostAt   int64
		want     string
	}{
		"aborted":              {abort, true, 18, "allowed"},
		"not compacted":        {abort, false, 18, "forbidden"},
		"loss before the read": {abort, true, 12, "forbidden"},
		"committed":            {commit, true, 18, "forbidden"},
	} {
		s := txnScenario{histtest.New()}
		x := s.begin(1)
		x.Send(0, 10).OK(0)
		s.Send(2, 0, 11).OK(1)
		c.end(x).Done()
		s.At(15*time.Second).Poll(1, 0, 0).OK(2, histtest.Msgs(1, 11)...)
		x = s.begin(2)
		x.Send(0, 20).OK(2)
		x.Commit().Done()
		s.finalReads(0, 4, histtest.Msgs(0, 10, 11, 20), histtest.Msgs(0, 10, 11, 20))
		marker := tailLoss(10, 11, c.lostAt)
		marker.First = 2
		in := judge.Input{History: s.History(), NoScans: true, Promise: contract.Promise{Compacts: c.compacts}}
		j := judgeWith(in, order.New(), linear.New(linear.Config{ReadsUnderLoad: true}),
			stubChecker{Verdict: checker.Valid, Losses: []checker.Loss{marker}})
		assert.Equal(t, c.want, rulingOn(t, j, checker.PollSkip), name)
		assert.Equal(t, c.want, rulingOn(t, j, checker.Nonlinearizable), name)
	}
}
