package judge_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/txn"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// epochScenario has two producer instances, which initialize at 10 s and at 20 s. By default they
// get the same epoch, because the coordinator loses its state at 15 s.
type epochScenario struct {
	txnScenario
	first, second histories.Transactor
	loss          checker.Loss
	offset        int64 // of the second instance's send
	read          bool  // a consumer polls before the final reads
	timeout       bool  // the first instance's send is indeterminate
	batch         bool  // that send has two records
	firstLost     bool  // that send is missing from the final log
	bumped        bool  // the first instance got its epoch from an EndTxn
}

func newEpochScenario(change func(*epochScenario)) *epochScenario {
	s := &epochScenario{txnScenario: txnScenario{histtest.New()}, loss: lostAt(15, 0)}
	s.loss.Transactions, s.loss.Parts = true, nil
	s.first = histories.Transactor{ID: "a", Name: "p1", ProducerID: 5, Epoch: 3, Protocol: histories.TxnProtocolV2}
	s.second = s.first
	s.second.Name = "p2"
	change(s)
	return s
}

func (s *epochScenario) start(number int64, by histories.Transactor) *histtest.Txn {
	request := histories.Transactor{ID: by.ID, Name: by.Name}
	initialization := s.At(time.Duration(number)*10*time.Second).InitTxn(10+int(number), request)
	previous := by
	if s.bumped && number == 1 {
		previous.Epoch--
		initialization.Granted(previous)
		s.Txn(11, 3).By(previous).Abort().Done()
	} else {
		initialization.Granted(by)
	}
	return s.Txn(10+int(number), number).By(by)
}

// deduplicate acknowledges the second instance's record without storing it.
func (s *epochScenario) deduplicate(p contract.Promise, losses ...checker.Loss) judge.Judgement {
	stored, first := histtest.Msgs(0, 10), s.start(1, s.first)
	send := first.Send(0, 10)
	if s.timeout || s.firstLost {
		send.Info()
	} else {
		send.OK(0)
	}
	if s.firstLost {
		s.Poll(2, 0, 0).OK(1, stored...)
		stored = nil
	}
	x := s.start(2, s.second)
	x.Send(0, 20).OK(s.offset)
	x.Commit().Done()
	if s.read {
		s.Poll(1, 0, 1).OK(2, histtest.Msgs(1, 20)...)
	}
	s.finalReads(0, 2, stored, nil)
	h := s.History()
	for i := range h {
		if op := &h[i]; s.batch && op.F == histories.Send && op.Value == 10 {
			op.Msgs = []histories.Message{{Offset: histories.Unset, Value: 10}, {Offset: histories.Unset, Value: 11}}
		}
	}
	in := judge.Input{History: h, NoScans: true, Promise: p}
	return judgeWith(in, delivery.New(), order.New(), txn.New(txn.Config{}),
		stubChecker{Verdict: checker.Valid, Losses: losses})
}

func requireLossAllowed(t *testing.T, j judge.Judgement, want bool) {
	t.Helper()
	assert.Equal(t, 1, j.Report.Count(checker.LostWrite))
	assert.Equal(t, 1, j.Report.Count(checker.LostTransaction))
	for _, a := range j.Report.Anomalies() {
		_, allowed, _ := j.Exemption(&a)
		if a.Class != checker.PollSkip { // a missing marker explains a skip too
			assert.Equal(t, want, allowed, a.Class)
		}
	}
}

func TestALostEpochExplainsOnlyADeduplicatedSend(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*epochScenario)
		allowed bool
	}{
		"reused epoch":                {func(*epochScenario) {}, true},
		"indeterminate original":      {func(s *epochScenario) { s.timeout = true }, true},
		"epoch from an EndTxn":        {func(s *epochScenario) { s.bumped = true }, true},
		"another batch size":          {func(s *epochScenario) { s.batch, s.timeout = true, true }, false},
		"offset may have been free":   {func(s *epochScenario) { s.firstLost = true }, false},
		"new offset":                  {func(s *epochScenario) { s.offset = 1 }, false},
		"new offset after a timeout":  {func(s *epochScenario) { s.offset, s.timeout = 1, true }, false},
		"stored and then lost":        {func(s *epochScenario) { s.read = true }, false},
		"new epoch":                   {func(s *epochScenario) { s.second.Epoch++ }, false},
		"new producer ID":             {func(s *epochScenario) { s.second.ProducerID++ }, false},
		"same instance":               {func(s *epochScenario) { s.second = s.first }, false},
		"loss after the second grant": {func(s *epochScenario) { s.loss.At = 25e9 }, false},
		"loss of later entries":       {func(s *epochScenario) { s.loss.From, s.loss.Until = 13e9, 14e9 }, false},
		"loss in another log":         {func(s *epochScenario) { s.loss.Transactions, s.loss.Offsets = false, true }, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newEpochScenario(c.change)
			requireLossAllowed(t, s.deduplicate(contract.Promise{}, s.loss), c.allowed)
		})
	}
}

// No disk has the second instance's record, because the partition took it for a retry.
func TestADeduplicatedSendIsNoEarlyAck(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*epochScenario)
		want   string
	}{
		"reused epoch":                {func(*epochScenario) {}, "allowed"},
		"the first record is gone":    {func(s *epochScenario) { s.firstLost = true }, "unspecified"},
		"new offset":                  {func(s *epochScenario) { s.offset = 1 }, "forbidden"},
		"new epoch":                   {func(s *epochScenario) { s.second.Epoch++ }, "forbidden"},
		"no state may have been lost": {func(s *epochScenario) { s.loss.At = 25e9 }, "forbidden"},
	} {
		s := newEpochScenario(c.change)
		s.deduplicate(contract.Promise{})
		early := checker.Anomaly{Class: checker.EarlyAck, Kind: checker.NotWritten, Values: []int64{20}}
		stub := stubChecker{Anomalies: []checker.Anomaly{early}, Losses: []checker.Loss{s.loss}}
		assert.Equal(t, c.want, rulingOn(t, judgeWith(judge.Input{History: s.History(), NoScans: true}, stub), checker.EarlyAck), name)
	}
}

// Retention has removed the offset, so no response shows which of the two records it held.
func TestARemovedOffsetMayHaveHeldTheDeduplicatedSendsOriginal(t *testing.T) {
	for epoch, want := range map[int64]string{3: "unspecified", 4: "forbidden"} {
		s := newEpochScenario(func(s *epochScenario) { s.second.Epoch = epoch })
		s.start(1, s.first).Send(0, 10).OK(0)
		s.start(2, s.second).Send(0, 20).OK(0)
		s.Final(7, 0, 0).From(2).OK(2)
		in := judge.Input{History: s.History(), NoScans: true, Promise: contract.Promise{Retention: contract.Retention{Removes: true}}}
		j := judgeWith(in, delivery.New(), stubChecker{Verdict: checker.Valid, Losses: []checker.Loss{s.loss}})
		assert.Equal(t, want, rulingOn(t, j, checker.LostWrite), "the second epoch is %d", epoch)
	}
}

func TestAnEpochMayBeGrantedThreeTimes(t *testing.T) {
	s := newEpochScenario(func(s *epochScenario) { s.bumped = true })
	third := s.second
	third.Name = "p3"
	s.start(1, s.first).Send(0, 10).OK(0)
	s.start(2, s.second).Send(0, 20).OK(0)
	s.start(4, third).Send(0, 40).OK(0)
	s.finalReads(0, 2, histtest.Msgs(0, 10), nil)
	j := judgeWith(judge.Input{History: s.History(), NoScans: true}, delivery.New(), stubChecker{Verdict: checker.Valid, Losses: []checker.Loss{s.loss}})
	assert.Equal(t, 2, j.Report.Count(checker.LostWrite))
	for _, a := range j.Report.Anomalies() {
		_, allowed, _ := j.Exemption(&a)
		require.True(t, allowed, a.Values)
	}
}

func TestTheCauseOfADeduplicatedSendIsTheReusedEpoch(t *testing.T) {
	s := newEpochScenario(func(*epochScenario) {})
	j := s.deduplicate(contract.Promise{}, s.loss)
	got := cause.Analyze(t.Context(), recorded.Of(s.History()), &j, cause.System{}).Causes[0]
	assert.Equal(t, cause.LostCoordinatorState, got.Name)
	require.Contains(t, got.Text, "granted the same epoch to two producers")
}

// allowLossAt allows a loss for one second.
func allowLossAt(from int64) contract.Rule {
	return func(contract.Facts) []contract.Permit {
		return contract.Permits(checker.LostWrite, "weak", []contract.Span{{From: from, Until: from + 1e9}})
	}
}

// rulingOn returns the ruling on the only anomaly of a class.
func rulingOn(t *testing.T, j judge.Judgement, class checker.Class) string {
	t.Helper()
	assert.Equal(t, 1, j.Report.Count(class))
	all := j.Report.Anomalies()
	return rulingOf(j, &all[slices.IndexFunc(all, func(a checker.Anomaly) bool { return a.Class == class })])
}

func TestTheEarlierRecordMustOutlastADeduplicatedSend(t *testing.T) {
	gone := func(s *epochScenario) { s.firstLost = true }
	for second, want := range map[int64]string{15: "forbidden", 25: "allowed"} {
		s := newEpochScenario(gone)
		assert.Equal(t, want, rulingOn(t, s.deduplicate(contract.Promise{}, s.loss, lostAt(second, 0)), checker.LostWrite))
	}
	j := newEpochScenario(gone).deduplicate(contract.Promise{TxnLog: allowLossAt(11e9)})
	assert.Equal(t, "unspecified", rulingOn(t, j, checker.LostWrite), "without event logs")
}

func TestAZombieIsDeduplicatedOnlyInItsSuccessorsPartition(t *testing.T) {
	for part, want := range []string{"allowed", "forbidden"} {
		s := newEpochScenario(func(*epochScenario) {})
		zombie := s.start(1, s.first)
		s.start(2, s.second).Send(0, 20).OK(0)
		zombie.Send(int32(part), 10).OK(0)
		s.finalReads(0, 2, histtest.Msgs(0, 20), nil)
		s.finalReads(1, 0, nil, nil)
		in := judge.Input{History: s.History(), NoScans: true}
		j := judgeWith(in, delivery.New(), stubChecker{Verdict: checker.Valid, Losses: []checker.Loss{s.loss}})
		assert.Equal(t, want, rulingOn(t, j, checker.LostWrite))
	}
}

func TestWithoutEventLogsAnExemptionMustLieBetweenTheGrants(t *testing.T) {
	for from, allowed := range map[int64]bool{2e9: false, 11e9: true, 30e9: false} {
		p := contract.Promise{TxnLog: allowLossAt(from)}
		requireLossAllowed(t, newEpochScenario(func(*epochScenario) {}).deduplicate(p), allowed)
	}
}

func TestAnEpochThatWasGrantedTwiceExposesItsTransactions(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*epochScenario)
		want   string
	}{
		"reused epoch": {func(*epochScenario) {}, "2 allowed"},
		"new epoch":    {func(s *epochScenario) { s.second.Epoch++ }, "2 forbidden"},
		"other ID":     {func(s *epochScenario) { s.second.ID = "b" }, "2 forbidden"},
	} {
		s := newEpochScenario(c.change)
		s.start(1, s.first).Send(0, 10).OK(0)
		x := s.start(2, s.second)
		x.Send(0, 20).OK(1)
		x.Commit().Done()
		s.finalReads(0, 3, histtest.Msgs(0, 10, 20), nil)
		assert.Equal(t, []string{c.want}, s.rulings(contract.Promise{}, s.loss), name)
		assert.Equal(t, []string{c.want}, s.rulings(contract.Promise{TxnLog: allowLossAt(15e9)}), "%s, without event logs", name)
		assert.Equal(t, []string{"2 forbidden"}, s.rulings(contract.Promise{}), "%s, without an exemption", name)
	}
}

func TestDeduplicationNeedsEqualSequenceNumbers(t *testing.T) {
	for offset, want := range []string{"allowed", "forbidden"} {
		s := newEpochScenario(func(*epochScenario) {})
		first := s.start(1, s.first)
		first.Send(0, 10).OK(0)
		first.Send(0, 11).OK(1)
		s.start(2, s.second).Send(0, 20).OK(int64(offset))
		s.finalReads(0, 3, histtest.Msgs(0, 10, 11), nil)
		j := judgeWith(judge.Input{History: s.History(), NoScans: true}, delivery.New(), stubChecker{Verdict: checker.Valid, Losses: []checker.Loss{s.loss}})
		assert.Equal(t, want, rulingOn(t, j, checker.LostWrite))
		assert.Equal(t, want, rulingOn(t, j, checker.InconsistentOffsets))
	}
}

func TestASuccessorWithTheSameEpochDoesNotFence(t *testing.T) {
	for _, c := range []struct {
		epochs []int64 // of the successor's initializations
		want   string
	}{{[]int64{3}, "1 allowed"}, {[]int64{4}, "1 forbidden"}, {[]int64{3, 4}, "1 forbidden"}} {
		s := newEpochScenario(func(*epochScenario) {})
		zombie := s.start(1, s.first)
		for i, epoch := range c.epochs {
			s.second.Epoch = epoch
			s.start(2+int64(i), s.second)
		}
		zombie.Send(0, 10).OK(0)
		zombie.Commit().Done()
		s.finalReads(0, 2, histtest.Msgs(0, 10), histtest.Msgs(0, 10))
		assert.Equal(t, []string{c.want}, s.rulings(contract.Promise{}, s.loss))
		assert.Equal(t, []string{"1 forbidden"}, s.rulings(contract.Promise{}))
	}
}

func TestEveryHigherEpochMustBeLostForAZombieToCommit(t *testing.T) {
	acknowledged, indeterminate := (*histtest.Pending).Done, (*histtest.Pending).Info
	for name, c := range map[string]struct {
		commits   int64 // of the successor
		sendsLate bool
		end       func(*histtest.Pending)
		want      string
	}{
		"taken for a retry":          {1, false, acknowledged, "1 allowed"},
		"committed by the successor": {2, false, indeterminate, "1 allowed"},
		"stale commit accepted":      {2, false, acknowledged, "1 forbidden"},
		"stale send accepted":        {2, true, indeterminate, "1 forbidden"},
	} {
		s := newEpochScenario(func(*epochScenario) {})
		zombie := s.start(1, s.first)
		s.start(2, s.second)
		zombie.Send(0, 10).OK(0)
		for n := range c.commits {
			s.Txn(12, 2+n).By(s.second).Commit().Done()
			s.second.Epoch++
		}
		visible := histtest.Msgs(0, 10)
		s.At(time.Minute)
		if c.sendsLate {
			zombie.Send(0, 11).OK(1)
			visible = histtest.Msgs(0, 10, 11)
		}
		c.end(zombie.Commit())
		s.finalReads(0, 3, visible, visible)
		assert.Equal(t, []string{c.want}, s.rulings(contract.Promise{}, s.loss), name)
	}
}

func TestAnEpochGoesBackOnlyAfterALoss(t *testing.T) {
	s := newEpochScenario(func(*epochScenario) {})
	zombie, between := s.start(1, s.first), s.second
	between.Name, between.Epoch = "p3", 4
	s.start(2, between)
	s.start(3, s.second)
	zombie.Send(0, 10).OK(0)
	zombie.Commit().Done()
	s.finalReads(0, 2, histtest.Msgs(0, 10), histtest.Msgs(0, 10))
	assert.Equal(t, []string{"1 forbidden"}, s.rulings(contract.Promise{}, s.loss))
	assert.Equal(t, []string{"1 allowed"}, s.rulings(contract.Promise{}, stateLoss(10, 21, 25)))
}

func TestASecondGrantAfterTheCommitDoesNotExplainIt(t *testing.T) {
	s := newEpochScenario(func(*epochScenario) {})
	zombie, lower := s.start(1, s.first), s.second
	lower.Epoch--
	s.start(2, lower)
	s.At(25 * time.Second)
	zombie.Send(0, 10).OK(0)
	zombie.Commit().Done()
	s.start(3, s.second)
	s.finalReads(0, 2, histtest.Msgs(0, 10), histtest.Msgs(0, 10))
	assert.Equal(t, []string{"1 forbidden"}, s.rulings(contract.Promise{}, s.loss))
}

// The partition's leader is undisturbed: only the transaction coordinator lost data.
func TestOneLeaderMayAcknowledgeADeduplicatedOffsetTwice(t *testing.T) {
	s := newEpochScenario(func(*epochScenario) {})
	s.start(1, s.first).Send(0, 10).On("n1").OK(0)
	s.start(2, s.second).Send(0, 20).On("n1").OK(0)
	s.finalReads(0, 2, histtest.Msgs(0, 10), nil)
	j := judgeWith(judge.Input{History: s.History(), NoScans: true, Promise: contract.Promise{TxnLog: allowLossAt(11e9)}}, delivery.New())
	assert.Equal(t, "allowed", rulingOn(t, j, checker.InconsistentOffsets))
}

// The exemption might cover the write too, but is too late to explain the conflict at its offset.
func TestALaterExemptionDoesNotHideDeduplication(t *testing.T) {
	laterElection := func(f contract.Facts) []contract.Permit {
		permits := allowLossAt(30e9)(f)
		permits[0].Mechanism = contract.UncleanElection
		return permits
	}
	for want, c := range map[string]struct {
		epoch      int64
		isDoubtful bool // the exemption for the coordinator's loss
	}{"allowed": {3, false}, "unspecified": {3, true}, "forbidden": {4, false}} {
		lostState := func(f contract.Facts) []contract.Permit {
			permits := allowLossAt(11e9)(f)
			permits[0].Doubtful = c.isDoubtful
			return permits
		}
		s := newEpochScenario(func(s *epochScenario) { s.second.Epoch = c.epoch })
		s.start(1, s.first).Send(0, 10).OK(0)
		s.start(2, s.second).Send(0, 20).OK(0)
		s.At(time.Minute)
		s.finalReads(0, 2, histtest.Msgs(0, 10), nil)
		in := judge.Input{History: s.History(), NoScans: true, Promise: contract.Promise{TxnLog: lostState, Permitted: laterElection}}
		assert.Equal(t, want, rulingOn(t, judgeWith(in, delivery.New()), checker.InconsistentOffsets))
	}
}
