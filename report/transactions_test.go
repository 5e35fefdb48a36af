package report_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/report"
)

func TestTransactionWitnesses(t *testing.T) {
	b := histtest.New()
	txn := b.Txn(0, 7)
	txn.Send(0, 100).OK(0)
	txn.Commit().Done()
	w := judge.TxnWitness{Number: 7, Producer: histories.Transactor{ID: "<b>id"}, Outcome: "committed", EndedMS: 1500}
	for i := range int64(20) { // ten ranges of two
		w.Records = append(w.Records, judge.TxnRecord{
			Value: 100 + i, TxnOffset: judge.TxnOffset{Offset: i + i/2}, State: "visible", Readers: []string{"m1"}, FirstReadMS: 1600,
		})
	}
	w.Records = append(w.Records, judge.TxnRecord{Value: 120, TxnOffset: judge.TxnOffset{Part: 1, Offset: 9}, State: "aborted"})
	torn := checker.Anomaly{Class: checker.TornTransaction, Values: []int64{120}, Txns: []int64{7}, Witnesses: []int64{1, 3}}
	d := &report.Document{
		Summary: judge.Summary{
			Verdict: "invalid", Exit: judge.ExitInvalid,
			Anomalies:    []judge.AnomalySummary{{Class: torn.Class, Count: 1, Transactions: []judge.TxnWitness{w}}},
			Causes:       []judge.Cause{{Class: torn.Class, Text: "A marker was lost.", Txns: torn.Txns}},
			Transactions: &judge.TxnSummary{Committed: 1200, ByDesign: []judge.AnomalySummary{{Class: checker.G0, Count: 2}}},
		},
		Findings: []report.Finding{{Anomaly: torn, Transactions: []judge.TxnWitness{w}}},
	}
	d.Upgrade()
	var summary, detail, page strings.Builder
	require.NoError(t, report.DetailsText(&summary, d, &report.Stats{}, report.Terminal{}))
	require.NoError(t, report.NewRecording(d, recorded.Of(b.History()), nil).WriteAnomaly(&detail, 1, report.Terminal{}))
	require.NoError(t, report.HTML(&page, d, b.History(), report.Figures{}))
	for output, wants := range map[*strings.Builder][]string{
		&summary: {
			"1,200 committed", "2 G0 cycles, allowed by Kafka's design", "committed at 1.500 s",
			"102-103 0 3-4 visible m1 at 1.600 s", "120 1 9 aborted no consumer and 8 more records", "1 torn transaction",
		},
		&detail: {"118-119 0 27-28 visible", "in transaction 7: ok at offset 0", "commit transaction 7: ok"},
		&page:   {"Affected transaction", `<tr class="wrong"><td>120</td>`, "&lt;b&gt;id", "2 G0 cycles"},
	} {
		for _, want := range wants {
			require.Contains(t, strings.Join(strings.Fields(output.String()), " "), want)
		}
	}
	require.NotContains(t, page.String(), "<b>id")
}

func TestTraceShowsReadCommittedVisibility(t *testing.T) {
	b := histtest.New()
	committed := b.Txn(0, 1)
	committed.Send(0, 10).OK(0)
	committed.Commit().Done()
	aborted := b.Txn(0, 2)
	aborted.Send(0, 20).OK(2)
	aborted.Abort().Done()
	b.Recovered("")
	log := []histories.Message{{Offset: 0, Value: 10}, {Offset: 2, Value: 20}}
	b.Final(1, 0, 0).Next(4).OK(4, log...)
	b.Final(2, 0, 0).Stable(4).OK(4, log[1])
	for value, want := range map[int64]string{
		10: "(1) committed; read_committed consumers skip", 20: "(2) aborted; read_committed consumers receive",
	} {
		trace, err := report.Life(b.History(), value)
		require.NoError(t, err)
		require.Contains(t, trace.Judgement, want)
	}
}
