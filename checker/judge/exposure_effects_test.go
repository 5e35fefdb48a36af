package judge_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/txn"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// txnScenario builds a history in which the transactional ID "a" begins its first transaction at 10
// s.
type txnScenario struct{ *histtest.Builder }

func (s txnScenario) begin(number int64) *histtest.Txn {
	return s.At(time.Duration(number)*10*time.Second).Txn(10+int(number), number).By(histories.Transactor{ID: "a"})
}

// finalReads reads a partition at both isolation levels.
func (s txnScenario) finalReads(part int32, end int64, stored, visible []histories.Message) {
	s.Final(7, part, 0).Next(end).OK(end, stored...)
	s.Final(8, part, 0).Stable(end).OK(end, visible...)
}

// commitNext commits a second transaction at 20 s, in a partition of its own.
func (s txnScenario) commitNext() {
	t := s.begin(2)
	t.Send(9, 99).OK(0)
	t.Commit().Done()
	s.finalReads(9, 2, histtest.Msgs(0, 99), histtest.Msgs(0, 99))
}

// rulings checks the history and returns the rulings. The losses stand for evidence from event
// logs. Without any, the guarantee's exemptions apply.
func (s txnScenario) rulings(p contract.Promise, losses ...checker.Loss) []string {
	in := judge.Input{History: s.History(), NoScans: true, Promise: p}
	return rulings(judgeWith(in, txn.New(txn.Config{}), stubChecker{Verdict: checker.Valid, Losses: losses}))
}

// lostAt returns a loss, at the given second, of a partition's first entries, which were stored at
// 10 s.
func lostAt(second int64, part int32) checker.Loss {
	return checker.Loss{Parts: []int32{part}, Last: 1, From: 10e9, Until: 11e9, At: second * 1e9, Full: true, Reason: "weak"}
}

func TestNoLossExplainsADirtyReadBeforeAnyCommitRequest(t *testing.T) {
	for _, end := range []func(*histtest.Txn) *histtest.Pending{(*histtest.Txn).Abort, (*histtest.Txn).Commit} {
		s := txnScenario{histtest.New()}
		x := s.begin(1)
		x.Send(0, 10).OK(0)
		s.At(15*time.Second).Poll(1, 0, 0).Stable(1).OK(1, histtest.Msgs(0, 10)...)
		s.At(19 * time.Second)
		end(x).Done()
		s.commitNext()
		s.finalReads(0, 2, histtest.Msgs(0, 10), histtest.Msgs(0, 10))
		for _, second := range []int64{12, 18} {
			state := lostAt(second, 0)
			assert.Equal(t, []string{"1 forbidden"}, s.rulings(contract.Promise{}, state), "no commit marker existed")
			state.Transactions, state.Parts = true, nil
			assert.Equal(t, []string{"1 forbidden"}, s.rulings(contract.Promise{}, state))
		}
	}
}

func TestALostRecordDoesNotExplainALostOffset(t *testing.T) {
	s := txnScenario{histtest.New()}
	x := s.begin(1)
	x.Send(0, 10).OK(0)
	x.Offset(5, 1).On("n1").Done()
	x.Commit().Done()
	s.commitNext()
	s.Recovered("")
	s.StableOffset(4, 5).On("n1").OK(histories.Unset)
	s.finalReads(0, 0, nil, nil)
	p, record, offset := contract.Promise{Offsets: contract.Offsets{InLog: true}}, lostAt(12, 0), lostAt(12, 0)
	offset.Offsets, offset.Parts = true, nil
	assert.Equal(t, []string{"1 forbidden"}, s.rulings(p, record))
	assert.Equal(t, []string{"1 forbidden"}, s.rulings(p, offset))
	assert.Equal(t, []string{"1 allowed"}, s.rulings(p, record, offset))
}

func TestALostAbortMarkerTearsOnlyAnIndeterminateTransaction(t *testing.T) {
	// Transaction 1 is visible in the partitions 0 and 1, and aborted in partition 2.
	for name, c := range map[string]struct {
		acknowledged, readEarly bool
		lost, laterCommit       int32 // how many partitions lose a marker, and get one from transaction 2
		want                    string
	}{
		"both markers replaced":  {lost: 2, laterCommit: 2, want: "1 allowed"},
		"one marker lost":        {lost: 1, laterCommit: 2, want: "1 forbidden"},
		"one later marker":       {lost: 2, laterCommit: 1, want: "1 forbidden"},
		"acknowledged":           {acknowledged: true, lost: 2, laterCommit: 2, want: "1 forbidden"},
		"read before the losses": {readEarly: true, lost: 2, laterCommit: 2, want: "1 forbidden"},
	} {
		s := txnScenario{histtest.New()}
		x := s.begin(1)
		for part := range int32(3) {
			x.Send(part, 10+int64(part)).OK(0)
		}
		if c.acknowledged {
			x.Commit().Done()
		} else {
			x.Commit().Info()
		}
		if c.readEarly {
			s.Poll(1, 0, 0).Stable(2).OK(2, histtest.Msgs(0, 10)...)
		}
		next := s.begin(2)
		visible := [][]histories.Message{histtest.Msgs(0, 10), histtest.Msgs(0, 11)}
		for part := range c.laterCommit {
			next.Send(part, 20+int64(part)).OK(1)
			visible[part] = append(visible[part], histtest.Msgs(1, 20+int64(part))...)
		}
		next.Commit().Done()
		s.finalReads(0, 3, visible[0], visible[0])
		s.finalReads(1, 3, visible[1], visible[1])
		s.finalReads(2, 2, histtest.Msgs(0, 12), nil)
		losses := []checker.Loss{lostAt(12, 0), lostAt(12, 1)}[:c.lost]
		assert.Equal(t, []string{c.want}, s.rulings(contract.Promise{}, losses...), name)
	}
}

func TestALossMustCoverEverySkippedInput(t *testing.T) {
	weak := func(contract.Facts) []contract.Permit {
		return contract.Permits(checker.LostWrite, "weak", []contract.Span{{From: 5e9, Until: 7e9}})
	}
	// The lost log had one record, and markers up to its end. The group skips the offsets 0 to 7.
	for end, want := range map[int64]string{2: "1 forbidden", 8: "1 allowed"} {
		s := txnScenario{histtest.New()}
		s.At(5*time.Second).Send(3, 5, 499).OK(0)
		s.Poll(4, 5, 0).Stable(end).OK(end, histtest.Msgs(0, 499)...)
		inputs := histtest.Msgs(0, 500, 501, 502, 503, 504, 505, 506, 507, 508)
		for _, m := range inputs {
			s.At(8*time.Second).Send(3, 5, m.Value).OK(m.Offset)
		}
		x := s.begin(1)
		x.Processed(5, inputs[8])
		x.Send(0, 10).OK(0)
		x.Offset(5, 9).On("n1").Done()
		x.Commit().Done()
		s.finalReads(0, 2, histtest.Msgs(0, 10), histtest.Msgs(0, 10))
		s.finalReads(5, 9, inputs, inputs)
		logged := checker.Loss{Parts: []int32{5}, Last: end - 1, From: 5e9, Until: 5e9, At: 6e9, Full: true}
		assert.Equal(t, []string{want}, s.rulings(contract.Promise{}, logged), "with event logs")
		assert.Equal(t, []string{want}, s.rulings(contract.Promise{Permitted: weak}), "without event logs")
	}
}

func TestALostOffsetExplainsNoSkipOfAnInputThatTheMemberReceived(t *testing.T) {
	for resumeAt, want := range []string{"1 forbidden", "1 allowed"} {
		s := txnScenario{histtest.New()}
		s.At(5*time.Second).Send(3, 5, 499).OK(0)
		s.Poll(4, 5, 0).Stable(1).OK(1, histtest.Msgs(0, 499)...)
		inputs := histtest.Msgs(0, 500, 501)
		for _, m := range inputs {
			s.At(8*time.Second).Send(3, 5, m.Value).OK(m.Offset)
		}
		s.Poll(4, 5, int64(resumeAt)).Stable(2).OK(2, inputs[resumeAt:]...)
		x := s.begin(1)
		x.Processed(5, inputs[1])
		x.Send(0, 10).OK(0)
		x.Offset(5, 2).On("n1").Done()
		x.Commit().Done()
		s.finalReads(0, 2, histtest.Msgs(0, 10), histtest.Msgs(0, 10))
		s.finalReads(5, 2, inputs, inputs)
		h := s.History()
		for i := range h {
			if h[i].F == histories.Poll {
				h[i].Member = &histories.Member{Name: "m1"}
			}
		}
		assert.Equal(t, []string{want}, s.rulings(contract.Promise{Permitted: allowLossAt(5e9)}))
	}
}

func TestAPendingOffsetMayBeFromAnEarlierTransaction(t *testing.T) {
	for between, want := range map[string]string{"nothing": "3 allowed", "fetch": "3 forbidden", "marker": "3 forbidden"} {
		s := txnScenario{histtest.New()}
		x := s.begin(1)
		x.Offset(5, 1).On("n1").Done()
		x.Commit().Done()
		s.commitNext()
		if between == "fetch" {
			s.StableOffset(4, 5).On("n1").OK(1)
		}
		x = s.begin(3)
		x.Offset(5, 2).On("n1").Done()
		abort := x.Abort()
		if between == "marker" {
			abort.Done()
		} else {
			abort.Fail()
		}
		s.InitTxn(20, histories.Transactor{ID: "a"}).Done()
		s.Recovered("")
		s.StableOffset(4, 5).Rejected(histories.CodeUnstableOffsetCommit)
		s.At(200*time.Second).StableOffset(4, 5).Rejected(histories.CodeUnstableOffsetCommit)
		marker := lostAt(12, 0)
		marker.Offsets, marker.Parts = true, nil
		assert.Equal(t, []string{want}, s.rulings(contract.Promise{Offsets: contract.Offsets{InLog: true}}, marker), between)
	}
}

// Transaction 1 commits an offset, and a stable fetch at 20 s shows that it has ended. Its marker is lost. The
// checker blames the hang on transaction 4, of another producer.
func TestALossMayMakeAnOffsetPendingAgain(t *testing.T) {
	for name, c := range map[string]struct {
		lostAt  int64
		nextTxn func(*histtest.Pending) // completes the offset commit of transaction 1's producer at 30 s
		isLate  bool                    // that is at 50 s instead, when transaction 4 has ended
		want    string
	}{
		"the loss follows the fetch":              {lostAt: 25, want: "4 unspecified"},
		"the fetch follows the loss":              {lostAt: 12, want: "4 forbidden"},
		"the producer writes another marker":      {lostAt: 25, nextTxn: (*histtest.Pending).Done, want: "4 forbidden"},
		"it does so after the blamed transaction": {lostAt: 25, nextTxn: (*histtest.Pending).Done, isLate: true, want: "5 forbidden"},
		"its next offset commit is rejected":      {lostAt: 25, nextTxn: (*histtest.Pending).Fail, want: "4 unspecified"},
	} {
		s := txnScenario{histtest.New()}
		abortWithOffset := func(x *histtest.Txn, complete func(*histtest.Pending)) {
			complete(x.Offset(5, 2).On("n1"))
			x.Abort().Done()
		}
		x := s.begin(1)
		x.Offset(5, 1).On("n1").Done()
		x.Commit().Done()
		s.commitNext()
		s.StableOffset(4, 5).On("n1").OK(1)
		if c.nextTxn != nil && !c.isLate {
			abortWithOffset(s.begin(3), c.nextTxn)
		}
		abortWithOffset(s.At(40*time.Second).Txn(14, 4).By(histories.Transactor{ID: "b", ProducerID: 7}), (*histtest.Pending).Done)
		if c.isLate {
			abortWithOffset(s.begin(5), c.nextTxn)
		}
		s.Recovered("")
		s.StableOffset(4, 5).Rejected(histories.CodeUnstableOffsetCommit)
		s.At(300*time.Second).StableOffset(4, 5).Rejected(histories.CodeUnstableOffsetCommit)
		marker := lostAt(c.lostAt, 0)
		marker.Offsets, marker.Parts = true, nil
		assert.Equal(t, []string{c.want}, s.rulings(contract.Promise{Offsets: contract.Offsets{InLog: true}}, marker), name)
	}
}

func TestASkipWasCorrectIfTheAbortMarkerWasLostAfterIt(t *testing.T) {
	for name, c := range map[string]struct {
		end          func(*histtest.Pending)
		lostAt, from int64
		allowed      bool
	}{
		"indeterminate":        {(*histtest.Pending).Info, 18, 0, true},
		"no read passed it":    {(*histtest.Pending).Info, 18, 1, false},
		"loss before the read": {(*histtest.Pending).Info, 12, 0, false},
		"committed":            {(*histtest.Pending).Done, 18, 0, false},
	} {
		s := txnScenario{histtest.New()}
		x := s.begin(1)
		x.Send(0, 10).OK(0)
		s.Send(2, 0, 11).OK(1)
		c.end(x.Commit())
		s.At(15*time.Second).Poll(1, 0, c.from).Stable(2).OK(3, histtest.Msgs(1, 11)...)
		member := s.Txn(30, 9).By(histories.Transactor{ID: "member"})
		member.Processed(0, histtest.Msgs(1, 11)...)
		member.Offset(0, 2).On("n1").Done()
		member.Commit().Done()
		x = s.begin(2)
		x.Send(0, 12).OK(2)
		x.Commit().Done()
		s.finalReads(0, 4, histtest.Msgs(0, 10, 11, 12), histtest.Msgs(0, 10, 11, 12))
		marker := lostAt(c.lostAt, 0)
		marker.First, marker.Last = 2, 2
		j := judgeWith(judge.Input{History: s.History(), NoScans: true}, order.New(), txn.New(txn.Config{}),
			stubChecker{Verdict: checker.Valid, Losses: []checker.Loss{marker}})
		require.EqualValues(t, 1-c.from, j.Report.Count(checker.PollSkip), name)
		assert.Equal(t, 1, j.Report.Count(checker.SkippedMessage), name)
		for _, a := range j.Report.Anomalies() {
			_, allowed, _ := j.Exemption(&a)
			assert.Equal(t, c.allowed, allowed, "%s: %s", name, a.Class)
		}
		if c.allowed {
			p := contract.Promise{Permitted: allowLossAt(18e9), TxnLog: allowLossAt(0)}
			j = judgeWith(judge.Input{History: s.History(), NoScans: true, Promise: p}, txn.New(txn.Config{}))
			assert.Equal(t, "allowed", rulingOn(t, j, checker.SkippedMessage), "the reused offset proves the loss")
		}
	}
}

func TestALostAbortMarkerExplainsOnlyAnUnacknowledgedFencedCommit(t *testing.T) {
	for want, end := range map[string]func(*histtest.Pending){"1 allowed": (*histtest.Pending).Info, "1 forbidden": (*histtest.Pending).Done} {
		s := newEpochScenario(func(s *epochScenario) { s.first.Timeout, s.second.Epoch = 60_000, 4 })
		zombie := s.start(1, s.first)
		zombie.Send(0, 10).OK(0)
		x := s.start(2, s.second)
		end(zombie.Commit())
		s.At(30 * time.Second)
		x.Send(0, 20).OK(1)
		x.Commit().Done()
		s.finalReads(0, 3, histtest.Msgs(0, 10, 20), histtest.Msgs(0, 10, 20))
		marker := lostAt(25, 0)
		marker.Until = 21e9
		assert.Equal(t, []string{want}, s.rulings(contract.Promise{}, marker))
		marker.Parts = []int32{1}
		assert.Equal(t, []string{"1 forbidden"}, s.rulings(contract.Promise{}, marker))
	}
}

func TestASkipIsBlamedOnTheAttemptWhoseOffsetTookEffect(t *testing.T) {
	s := txnScenario{histtest.New()}
	s.Send(2, 5, 50).OK(0)
	for _, number := range []int64{1, 2} {
		x := s.begin(number)
		x.Processed(5, histtest.Msgs(0, 50)...)
		x.Offset(5, 1).On("n1").Done()
		x.Abort().Done()
		s.StableOffset(4, 5).On("n1").OK(1)
	}
	s.finalReads(5, 1, histtest.Msgs(0, 50), histtest.Msgs(0, 50))
	var blamed []int64
	for _, a := range txn.New(txn.Config{}).Check(t.Context(), s.History()).Anomalies {
		if a.Class == checker.SkippedMessage {
			blamed = append(blamed, a.Txns...)
		}
	}
	assert.Equal(t, []int64{1}, blamed)
}

func TestARepeatedCommitMarkerNeedsTwoLosses(t *testing.T) {
	s := txnScenario{histtest.New()}
	x := s.begin(1)
	x.Send(0, 10).OK(0)
	x.Commit().Done()
	x = s.begin(2)
	x.Send(0, 20).OK(2)
	x.Abort().Done()
	s.InitTxn(20, histories.Transactor{ID: "a"}).Done()
	s.At(40 * time.Second)
	visible := append(histtest.Msgs(0, 10), histtest.Msgs(2, 20)...)
	s.finalReads(0, 4, visible, visible)
	marker := checker.Loss{Parts: []int32{0}, First: 3, Last: 3, From: 20e9, Until: 21e9, At: 30e9, Full: true, Reason: "weak"}
	state := checker.Loss{Transactions: true, From: 10e9, Until: 21e9, At: 30e9, Full: true, Reason: "weak"}
	assert.Equal(t, []string{"2 forbidden"}, s.rulings(contract.Promise{}, marker))
	assert.Equal(t, []string{"2 forbidden"}, s.rulings(contract.Promise{}, state))
	assert.Equal(t, []string{"2 allowed"}, s.rulings(contract.Promise{}, marker, state))
	state.Until = 11e9
	assert.Equal(t, []string{"2 forbidden"}, s.rulings(contract.Promise{}, marker, state), "the coordinator kept the abort")
}

func TestRetentionMovesTheLastStableOffsetToAnUnrelatedTransaction(t *testing.T) {
	s := txnScenario{histtest.New()}
	for n := int64(1); n <= 7; n++ { // transaction 3 hangs
		x := s.begin(n)
		x.Send(0, n).OK(2 * n)
		if n == 1 { // its transaction is over long before the hang
			s.Txn(30, n).Send(0, 100).Info()
		}
		x.Abort().Done()
		if n == 3 {
			s.Poll(1, 0, 0).Stable(6).OK(7)
		}
	}
	s.Recovered("")
	s.Poll(1, 0, 12).Stable(10).OK(16) // it does not show the log start offset
	s.begin(9).Send(0, 900).Info()     // consumers are blocked already
	s.At(200*time.Second).Final(7, 0, 0).From(10).Next(16).OK(16, histtest.Msgs(10, 5)[0], histtest.Msgs(12, 6)[0], histtest.Msgs(14, 7)[0])
	s.Final(8, 0, 0).From(10).Stable(10).OK(16)
	for second, want := range map[int64]string{10: "forbidden", 30: "allowed", 70: "forbidden", 90: "forbidden"} {
		j := judgeWith(judge.Input{History: s.History(), NoScans: true}, txn.New(txn.Config{}),
			stubChecker{Verdict: checker.Valid, Losses: []checker.Loss{stateLoss(second, second+1, second+2)}})
		assert.Equal(t, want, rulingOn(t, j, checker.HangingTransaction), second)
		require.Empty(t, j.Report.Anomalies()[0].Txns)
	}
}
