package txn

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/txn"
)

func isPlain(r modelRecord) bool     { return r.txn.deadline.IsZero() }
func isAborted(r modelRecord) bool   { return r.txn.aborted }
func isCommitted(r modelRecord) bool { return !isPlain(r) && !isAborted(r) && !r.txn.open }

// Each bug damages a record that consumers have already read, and that is soon due for deletion.
func TestDeletionAndCompactionHideNoAnomaly(t *testing.T) {
	const damagedOffset, damageAt, uncleaned = 300, 500, 250
	remove := func(log []modelRecord, i int) { log[i].value = 0 }
	rules := func(contract.Terms) judge.Rules {
		return judge.Rules{Checkers: []checker.Checker{txn.New(txn.Config{}), delivery.New(), order.New()}}
	}
	for bug, test := range map[string]struct {
		affects func(modelRecord) bool
		damage  func(log []modelRecord, i int)
		want    checker.Class
	}{
		"none":                     {},
		"deletes too much":         {want: checker.LostWrite},
		"loses a plain record":     {isPlain, remove, checker.LostWrite},
		"loses a committed record": {isCommitted, remove, checker.TornTransaction},
		"forgets an abort":         {isAborted, func(log []modelRecord, i int) { log[i].txn.aborted = false }, checker.AbortedRead},
		"invents a record":         {isAborted, func(log []modelRecord, i int) { log[i] = modelRecord{-5, &modelTxn{}} }, checker.Phantom},
		"duplicates a record": {isAborted, func(log []modelRecord, i int) {
			log[i] = log[i+slices.IndexFunc(log[i:], isPlain)]
		}, checker.Duplicate},
	} {
		t.Run(bug, func(t *testing.T) {
			c := newModel(bug)
			c.trims = true
			cleaned := 0
			c.beforeRead = func(log []modelRecord) {
				if test.damage != nil && len(log) >= damageAt {
					test.damage(log, damagedOffset+slices.IndexFunc(log[damagedOffset:], test.affects))
					test.damage = nil
				}
				for ; cleaned < len(log)-uncleaned; cleaned++ {
					if isAborted(log[cleaned]) {
						remove(log, cleaned)
					}
				}
			}
			promise := contract.Promise{Compacts: true, Retention: contract.Retention{Removes: true, Bytes: -1, Age: -1}}
			j := judge.Judge(t.Context(), judge.Input{History: runOn(t, c), Rules: rules, Promise: promise})
			if test.want == "" {
				require.Equal(t, judge.ExitValid, j.Exit, "%v %v", j.Anomalies, j.Unknown)
				require.Greater(t, c.start, int64(damageAt), "an intact range is deleted")
				return
			}
			require.Equal(t, judge.ExitInvalid, j.Exit)
			require.Positive(t, j.Report.Count(test.want), "%v", j.Anomalies)
		})
	}
}
