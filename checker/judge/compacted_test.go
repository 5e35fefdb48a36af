package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/linear"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/checker/txn"
	"github.com/assay-project/assay/histories/histtest"
)

func TestCompactionMayRemoveOnlyAbortedRecords(t *testing.T) {
	rules := func(contract.Terms) judge.Rules {
		return judge.Rules{Checkers: []checker.Checker{
			txn.New(txn.Config{}), delivery.New(), order.New(), replicas.New(replicas.Config{Copies: 2}), linear.New(linear.Config{}),
		}}
	}
	const plain, aborted, indeterminate, committed = 0, 1, 2, 3
	for _, c := range []struct {
		owner    int64 // of the removed record
		compacts bool
		want     checker.Class
	}{
		{aborted, true, ""},
		{aborted, false, checker.LostWrite},
		{plain, true, checker.LostWrite},
		{indeterminate, true, checker.TornTransaction},
		{committed, true, checker.LostTransaction},
	} {
		b, log := histtest.New(), histtest.Msgs(0, 10, 11)
		b.Txn(0, c.owner).Send(0, 10).OK(0)
		b.Txn(0, indeterminate).Send(0, 11).OK(1)
		b.Txn(1, indeterminate).Commit().Info()
		b.Txn(0, committed).Commit().Done()
		b.Poll(0, 0, 0).OK(4, log...)
		b.Final(0, 0, 0).Next(4).OK(4, log[1])
		b.Final(0, 0, 0).Stable(4).OK(4, log[1])
		b.Scan(0, "n1", 0, 0).Next(4).OK(4, log[1])
		b.Scan(0, "n2", 0, 0).Next(4).OK(4, log...)
		j := judge.Judge(t.Context(), judge.Input{History: b.History(), Rules: rules, Promise: contract.Promise{Compacts: c.compacts}})
		if c.want == "" {
			require.Equal(t, judge.ExitValid, j.Exit, "%v %v", j.Anomalies, j.Unknown)
			continue
		}
		require.Equal(t, judge.ExitInvalid, j.Exit, c)
		require.Equal(t, 1, j.Report.Count(c.want), c)
	}
}
