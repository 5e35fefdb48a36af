package judge_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/txn"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// txnRun has six transactions of one producer. Transaction n begins at n*10 s, and writes the value
// 10*n+p at offset 2*n of the partitions 0 and 1. The faults are in partition 1.
type txnRun struct {
	faults   map[int64]string // by transaction: hidden, gone, aborted (but visible) or open
	protocol int64
	late     *histories.LateRequest
}

func (r txnRun) history() histories.History {
	b := histtest.New()
	b.Did(histories.NewInject("hold", histories.Event{Strike: 1, Harm: histories.HarmNone}, "n1"))
	var stored, visible [2][]histories.Message
	const end = 14
	stable := [2]int64{end, end}
	for n := int64(1); n <= 6; n++ {
		t := b.At(time.Duration(n)*10*time.Second).Txn(0, n).By(histories.Transactor{ID: "a", Protocol: r.protocol})
		for p := range int32(2) {
			m, fault := histories.Message{Offset: 2 * n, Value: 10*n + int64(p)}, r.faults[n]
			t.Send(p, m.Value).OK(m.Offset)
			if p == 0 || fault != "gone" {
				stored[p] = append(stored[p], m)
			}
			if p == 1 && fault == "open" {
				stable[p] = m.Offset
			}
			if m.Offset < stable[p] && (fault == "" || (fault == "aborted") == (p == 1)) {
				visible[p] = append(visible[p], m)
			}
		}
		b.At(time.Duration(10*n+1) * time.Second)
		if r.faults[n] == "aborted" {
			t.Abort().Done()
		} else {
			t.Commit().Done()
		}
	}
	heal := histories.NewHeal("hold", 1, "n1")
	if r.late != nil {
		heal.Event.Late = &histories.Deliveries{Requests: []histories.LateRequest{*r.late}}
	}
	b.Did(heal)
	b.Recovered("")
	b.At(70*time.Second).Poll(1, 1, 0).Stable(stable[1]).OK(end, visible[1]...)
	b.At(100 * time.Second)
	for p := range int32(2) {
		b.Final(2, p, 0).Next(end).OK(end, stored[p]...)
		b.Final(3, p, 0).Stable(stable[p]).OK(end, visible[p]...)
	}
	return b.History()
}

// judge checks the run's history. If losses is not nil, it stands for evidence from event logs.
func (r txnRun) judge(p contract.Promise, losses []checker.Loss) judge.Judgement {
	in := judge.Input{History: r.history(), NoScans: true, Promise: p}
	return ignoringCoverage(judgeWith(in, txn.New(txn.Config{}), stubChecker{Verdict: checker.Valid, Losses: losses}))
}

// rulings lists each anomaly's transaction with the ruling on it.
func rulings(j judge.Judgement) (all []string) {
	for _, a := range j.Report.Anomalies() {
		all = append(all, fmt.Sprint(a.Txns[0], " ", rulingOf(j, &a)))
	}
	return all
}

func rulingOf(j judge.Judgement, a *checker.Anomaly) string {
	switch _, allowed, doubtful := j.Exemption(a); {
	case doubtful:
		return "unspecified"
	case allowed:
		return "allowed"
	}
	return "forbidden"
}

// markerLoss is the loss of the marker of transaction 3 in partition 1.
func markerLoss(change func(*checker.Loss)) []checker.Loss {
	l := checker.Loss{Parts: []int32{1}, First: 7, Last: 7, From: 31e9, Until: 32e9, At: 33e9, Full: true, Reason: "weak"}
	change(&l)
	return []checker.Loss{l}
}

// failoverAt33 allows a loss just after transaction 3.
func failoverAt33(contract.Facts) []contract.Permit {
	return contract.Through(contract.Failover, contract.Permits(checker.LostWrite, "weak", []contract.Span{{From: 33e9, Until: 35e9}}))
}

func TestLossExemptsOnlyAffectedTransactions(t *testing.T) {
	for name, c := range map[string]struct {
		promise contract.Promise
		losses  []checker.Loss
	}{
		"logged marker": {losses: markerLoss(func(*checker.Loss) {})},
		"logged state":  {losses: markerLoss(func(l *checker.Loss) { l.Transactions, l.Parts, l.From = true, nil, 0 })},
		"weak topic":    {promise: contract.Promise{Permitted: failoverAt33, Offsets: contract.Offsets{Log: contract.All()}}},
		"weak state":    {promise: contract.Promise{Offsets: contract.Offsets{Log: failoverAt33}}},
	} {
		exposed, exit := "3 allowed", judge.ExitPermitted
		if c.losses == nil { // nothing proves the loss
			exposed, exit = "3 unspecified", judge.ExitUnknown
		}
		for _, fault := range []string{"hidden", "aborted", "open"} {
			j := txnRun{faults: map[int64]string{3: fault}}.judge(c.promise, c.losses)
			assert.Equal(t, []string{exposed}, rulings(j), "%s, %s", name, fault)
			assert.Equal(t, exit, j.Exit, j.Unknown)

			j = txnRun{faults: map[int64]string{1: "aborted", 3: "hidden", 5: fault}}.judge(c.promise, c.losses)
			require.ElementsMatch(t, []string{"1 forbidden", exposed, "5 forbidden"}, rulings(j), "%s, %s", name, fault)
			assert.Equal(t, judge.ExitInvalid, j.Exit)
		}
	}
}

func TestUnrelatedLossesExemptNoTransaction(t *testing.T) {
	for name, change := range map[string]func(*checker.Loss){
		"another partition":        func(l *checker.Loss) { l.Parts = []int32{0} },
		"below the record":         func(l *checker.Loss) { l.First, l.Last = 5, 5 },
		"an unacknowledged marker": func(l *checker.Loss) { l.Full = false },
		"the offsets topic":        func(l *checker.Loss) { l.Offsets, l.Parts = true, nil },
		"state after the markers":  func(l *checker.Loss) { l.Transactions, l.At = true, 50e9 },
	} {
		j := txnRun{faults: map[int64]string{3: "hidden"}}.judge(contract.Promise{}, markerLoss(change))
		assert.Equal(t, []string{"3 forbidden"}, rulings(j), name)
	}
	j := txnRun{faults: map[int64]string{3: "hidden"}}.judge(contract.Promise{Permitted: failoverAt33}, []checker.Loss{})
	assert.Equal(t, []string{"3 forbidden"}, rulings(j), "the event logs show that nothing was lost")
}

func TestAMissingRecordNeedsItsOwnExemption(t *testing.T) {
	run := txnRun{faults: map[int64]string{3: "gone"}}
	record := markerLoss(func(l *checker.Loss) { l.First, l.From = 6, 30e9 })
	state := markerLoss(func(l *checker.Loss) { l.First, l.From, l.Transactions, l.Parts = 6, 30e9, true, nil })
	assert.Equal(t, []string{"3 allowed"}, rulings(run.judge(contract.Promise{}, record)))
	assert.Equal(t, []string{"3 forbidden"}, rulings(run.judge(contract.Promise{}, state)))
}

func TestWeakAcksOfOtherProducersExemptNoTransaction(t *testing.T) {
	safe := contract.Promise{Permitted: failoverAt33, Transactional: contract.All(), Offsets: contract.Offsets{Log: contract.All()}}
	weak := safe
	weak.Transactional = failoverAt33
	for _, losses := range [][]checker.Loss{nil, markerLoss(func(l *checker.Loss) { l.First, l.From = 6, 30e9 })} {
		for _, fault := range []string{"gone", "hidden"} {
			run := txnRun{faults: map[int64]string{3: fault}}
			assert.Equal(t, []string{"3 forbidden"}, rulings(run.judge(safe, losses)), fault)
			want := "3 allowed"
			if losses == nil && fault == "hidden" { // nothing shows that its marker was lost
				want = "3 unspecified"
			}
			assert.Equal(t, []string{want}, rulings(run.judge(weak, losses)), fault)
		}
	}
}

func TestUnknownReplicationOfTheStateLog(t *testing.T) {
	existing := contract.Promise{Offsets: contract.Offsets{Log: contract.Doubtful(failoverAt33)}}
	j := txnRun{faults: map[int64]string{3: "hidden", 5: "hidden"}}.judge(existing, nil)
	assert.Equal(t, []string{"3 unspecified", "5 forbidden"}, rulings(j))
}

func TestCausesOfATornTransaction(t *testing.T) {
	late := func(id, response string, delivered int64) *histories.LateRequest {
		return &histories.LateRequest{API: "EndTxn", TransactionalID: id, Held: 21e9, Delivered: delivered, Response: response}
	}
	for _, c := range []struct {
		name     string
		protocol int64
		late     *histories.LateRequest
		want     string
		exit     int
	}{
		{"a late abort outweighs a loss", 1, late("a", "NONE", 30.5e9), cause.LateRequest, judge.ExitInvalid},
		{
			"a late Produce", 1, &histories.LateRequest{API: "Produce", TransactionalID: "a", Held: 30.5e9, Delivered: 40.5e9},
			cause.LateRequest, judge.ExitInvalid,
		},
		{"rejected", 1, late("a", "PRODUCER_FENCED", 30.5e9), cause.LostMarker, judge.ExitPermitted},
		{"another producer", 1, late("b", "NONE", 30.5e9), cause.LostMarker, judge.ExitPermitted},
		{"between transactions", 1, late("a", "NONE", 25e9), cause.LostMarker, judge.ExitPermitted},
		{"protocol v2", 2, late("a", "NONE", 30.5e9), cause.LostMarker, judge.ExitPermitted},
		{"lost state", 2, nil, cause.LostCoordinatorState, judge.ExitPermitted},
	} {
		run := txnRun{map[int64]string{3: "hidden"}, c.protocol, c.late}
		j := run.judge(contract.Promise{}, markerLoss(func(l *checker.Loss) { l.Transactions = c.late == nil }))
		got := cause.Analyze(t.Context(), recorded.Of(run.history()), &j, cause.System{}).Causes[0]
		assert.Equal(t, []any{c.exit, c.want, []int64{3}}, []any{j.Exit, got.Name, got.Txns}, c.name)
		assert.Equal(t, c.want == cause.LateRequest, got.Remedy != "", c.name)
	}
}

func TestOneCauseExplainsSeveralClasses(t *testing.T) {
	late := histories.LateRequest{API: "EndTxn", TransactionalID: "a", Held: 21e9, Delivered: 30.5e9}
	h := txnRun{map[int64]string{3: "hidden", 5: "aborted"}, 1, &late}.history()
	late.Held, late.Delivered, late.Commit = 41e9, 50.5e9, true
	held := h[slices.IndexFunc(h, func(op histories.Op) bool { return op.F == histories.Heal })].Event.Late
	held.Requests = append(held.Requests, late)
	j := judgeWith(judge.Input{History: h, NoScans: true}, txn.New(txn.Config{}))
	causes := cause.Analyze(t.Context(), recorded.Of(h), &j, cause.System{}).Causes
	require.Len(t, causes, 1)
	require.Len(t, causes[0].Repeats, 1)
	assert.Equal(t, checker.AbortedRead, causes[0].Repeats[0].Class)
}

func TestTransactionWitness(t *testing.T) {
	j := txnRun{faults: map[int64]string{3: "aborted"}}.judge(contract.Promise{}, nil)
	w := j.Anomalies[0].Transactions[0]
	assert.Equal(t, []any{int64(3), "aborted"}, []any{w.Number, w.Outcome})
	assert.Equal(t, []any{"aborted", []string(nil)}, []any{w.Records[0].State, w.Records[0].Readers})
	assert.Equal(t, []any{"visible", []string{"p1", "final read"}}, []any{w.Records[1].State, w.Records[1].Readers})
}

func TestInterleavedTransactionsAreValid(t *testing.T) {
	b := histtest.New()
	first, second := b.Txn(0, 1), b.Txn(1, 2)
	first.Send(0, 1).OK(0)
	second.Send(0, 2).OK(1)
	first.Send(0, 3).OK(2)
	first.Commit().Done()
	second.Commit().Done()
	b.Recovered("")
	b.Final(2, 0, 0).Next(5).OK(5, histtest.Msgs(0, 1, 2, 3)...)
	b.Final(3, 0, 0).Stable(5).OK(5, histtest.Msgs(0, 1, 2, 3)...)
	j := judgeWith(judge.Input{History: b.History(), NoScans: true}, txn.New(txn.Config{}))
	var s judge.Summary
	j.Fill(&s)
	assert.Equal(t, judge.ExitValid, s.Exit, s.Unknown)
	require.Empty(t, s.Anomalies)
	require.EqualValues(t, 2, s.Transactions.Committed)
	assert.Equal(t, checker.G0, s.Transactions.ByDesign[0].Class)
	require.Len(t, s.Transactions.ByDesign[0].Transactions, 2)
}

func TestALostMarkerWithoutEventLogs(t *testing.T) {
	for want, truncated := range map[string]bool{cause.LostMarker: true, cause.NotKnown: false} {
		b := histtest.New()
		committed := b.Txn(0, 1)
		committed.Send(0, 1).OK(0)
		committed.Commit().Done()
		b.Poll(1, 0, 0).Stable(2).OK(2, histtest.Msgs(0, 1)...)
		if truncated {
			b.Send(2, 0, 2).OK(2)
		}
		b.Recovered("")
		b.Final(3, 0, 0).Next(2).OK(2, histtest.Msgs(0, 1)...)
		b.Final(4, 0, 0).Stable(2).OK(2)
		j := judgeWith(judge.Input{History: b.History(), NoScans: true}, txn.New(txn.Config{}))
		assert.Equal(t, want, cause.Analyze(t.Context(), recorded.Of(b.History()), &j, cause.System{}).Causes[0].Name)
	}
}

// A committed record is hidden, and message 2 after it is missing. Message 3 shows that the log kept its tail.
func TestAGapInTheLogIsNoLostMarker(t *testing.T) {
	b := histtest.New()
	committed := b.Txn(0, 1)
	committed.Send(0, 1).OK(0)
	b.Send(2, 0, 2).OK(1)
	b.Send(2, 0, 3).OK(2)
	committed.Commit().Done()
	kept := slices.Concat(histtest.Msgs(0, 1), histtest.Msgs(2, 3))
	b.Poll(1, 0, 0).Stable(4).OK(4, histtest.Msgs(0, 1, 2, 3)...)
	b.Recovered("")
	b.Final(3, 0, 0).Next(4).OK(4, kept...)
	b.Final(4, 0, 0).Stable(4).OK(4, kept[1:]...)
	j := judgeWith(judge.Input{History: b.History(), NoScans: true}, txn.New(txn.Config{}))
	analysis := cause.Analyze(t.Context(), recorded.Of(b.History()), &j, cause.System{})
	assert.Equal(t, cause.NotKnown, analysis.Causes[0].Name)
	assert.Equal(t, cause.LostMarker, analysis.ByEvent.Causes[0].Name, "group IDs do not change")
}

func TestExemptClassesDependOnTheLostLog(t *testing.T) {
	// The columns are the state log, the offsets topic and a topic partition.
	for class, want := range map[checker.Class][3]bool{
		checker.FencedCommit:        {true, false, false},
		checker.PrecommittedRead:    {true, false, false},
		checker.DuplicateProcessing: {true, true, false},
		checker.TornTransaction:     {true, true, false}, // without values, it is about a consumer offset
		checker.G1c:                 {},
	} {
		for log, allowed := range want {
			found := stubChecker{
				Anomalies: []checker.Anomaly{{Class: class, Part: 1, Txns: []int64{3}}, {Class: class, Part: 1, Txns: []int64{5}}},
				Losses:    markerLoss(func(l *checker.Loss) { l.Transactions, l.Offsets = log == 0, log == 1 }),
			}
			in := judge.Input{History: txnRun{}.history(), Promise: contract.Promise{Offsets: contract.Offsets{InLog: true}}}
			got := rulings(judgeWith(in, found))
			assert.Equal(t, []any{allowed, "5 forbidden"}, []any{got[0] == "3 allowed", got[1]}, "%s, log %d", class, log)
		}
	}
}

func TestLostCoordinatorStateExplainsASkip(t *testing.T) {
	h := txnRun{faults: map[int64]string{3: "hidden", 5: "hidden"}}.history()
	read := func(committed bool) []int64 {
		i := slices.IndexFunc(h, func(op histories.Op) bool {
			return op.F == histories.Final && op.Part == 1 && op.ReadCommitted == committed
		})
		return []int64{int64(i), int64(i) + 1}
	}
	for name, c := range map[string]struct {
		values, witnesses []int64
		lostAt            int64
		want              bool
	}{
		"lost before the commit":   {[]int64{31}, read(true), 30.5e9, true},
		"lost after the markers":   {[]int64{31}, read(true), 50e9, false},
		"with another transaction": {[]int64{31, 51}, read(true), 30.5e9, false},
		"read_uncommitted":         {[]int64{31}, read(false), 30.5e9, false},
	} {
		j := judgeWith(judge.Input{History: h}, stubChecker{
			Anomalies: []checker.Anomaly{{Class: checker.PollSkip, Part: 1, Values: c.values, Witnesses: c.witnesses}},
			Losses:    []checker.Loss{{Transactions: true, From: 30.2e9, Until: 30.2e9, At: c.lostAt}},
		})
		assert.Equal(t, c.want, j.Anomalies[0].Permitted, name)
	}
}

func TestLostMarkerExplainsOnlyLaterSkipsOfItsRecords(t *testing.T) {
	gone := txnRun{faults: map[int64]string{1: "gone", 3: "gone", 5: "gone"}}
	late := gone
	late.late = &histories.LateRequest{API: "EndTxn", TransactionalID: "a", Held: 21e9, Delivered: 30.5e9}
	for name, c := range map[string]struct {
		run            txnRun
		values, lostAt []int64
		want           bool
	}{
		"lost before the read":     {gone, []int64{31}, []int64{33e9}, true},
		"lost after the read":      {gone, []int64{31}, []int64{90e9}, false},
		"an earlier transaction":   {gone, []int64{11}, []int64{33e9}, false},
		"a later transaction":      {gone, []int64{51}, []int64{33e9}, false},
		"with another transaction": {gone, []int64{11, 31}, []int64{33e9}, false},
		"across the lost offset":   {gone, []int64{11, 31, 51}, []int64{33e9}, false},
		"ended by a late request":  {late, []int64{31}, []int64{33e9}, false},
		"visible after one loss":   {txnRun{}, []int64{31}, []int64{33e9}, false},
		"visible after two losses": {txnRun{}, []int64{31}, []int64{33e9, 90e9}, true},
	} {
		h := c.run.history()
		poll := int64(slices.IndexFunc(h, func(op histories.Op) bool { return op.F == histories.Poll }))
		h[poll+1].Msgs = nil
		skip := checker.Anomaly{Class: checker.PollSkip, Part: 1, Values: c.values, Witnesses: []int64{poll, poll + 1}}
		for _, value := range c.values {
			skip.Offsets = append(skip.Offsets, 2*(value/10))
		}
		found := stubChecker{Anomalies: []checker.Anomaly{skip}}
		for _, at := range c.lostAt {
			found.Losses = append(found.Losses, markerLoss(func(l *checker.Loss) { l.At = at })...)
		}
		assert.Equal(t, c.want, judgeWith(judge.Input{History: h}, found).Anomalies[0].Permitted, name)
	}
}

func TestALossMustCoverAWholeSkip(t *testing.T) {
	b := histtest.New()
	for i := range int64(300) {
		b.Send(0, 0, i+1).OK(i)
	}
	b.At(40*time.Second).Poll(1, 0, 0).OK(300, histtest.Msgs(299, 300)...)
	for last, want := range map[int64]bool{3: false, 150: false, 298: true} {
		loss := checker.Loss{Last: last, Until: 30e9, At: 33e9, Full: true}
		j := judgeWith(judge.Input{History: b.History()}, order.New(), stubChecker{Losses: []checker.Loss{loss}})
		assert.Equal(t, want, j.Anomalies[0].Permitted, "lost up to offset %d", last)
	}
}

func TestLossyOffsetsTopicExemptsNoRecord(t *testing.T) {
	run := txnRun{faults: map[int64]string{3: "hidden"}}
	p := contract.Promise{Offsets: contract.Offsets{InLog: true, Log: failoverAt33}, TxnLog: contract.All()}
	assert.Equal(t, []string{"3 forbidden"}, rulings(run.judge(p, nil)))
	p.Offsets.Log, p.TxnLog = p.TxnLog, p.Offsets.Log
	assert.Equal(t, []string{"3 unspecified"}, rulings(run.judge(p, nil)))
}
