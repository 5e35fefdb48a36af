package models_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/models"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/histories/jepsen"
)

func TestLogTransactions(t *testing.T) {
	// pair sends 1 to key 7 and 2 to key 8.
	pair := func(outcome, more string) string {
		return fmt.Sprintf("0 invoke send [[:send 7 1] [:send 8 2]] | 0 %s send [[:send 7 [0 1]] [:send 8 [0 2]]] %s |", outcome, more)
	}
	const (
		later   = "1 send [[:send 8 3]] -> [[:send 8 [2 3]]] | 9 poll [[:poll]] -> "
		both    = later + "[[:poll {7 [[0 1]] 8 [[0 2] [2 3]]}]]"
		half    = later + "[[:poll {7 [[0 1]] 8 [[2 3]]}]]"
		neither = later + "[[:poll {8 [[2 3]]}]]"
		crossed = "0 invoke txn [[:poll] [:send 7 1]] | 1 invoke txn [[:poll] [:send 8 2]] | " +
			"0 ok txn [[:poll {8 [[0 2]]}] [:send 7 [0 1]]] |"
		audit = "| 8 poll [[:poll]] -> [[:poll {7 [[0 1] [2 2] [4 3]]}]]"
	)
	aborted := send(0, 1, 0) + send(0, 2, 2) + send(0, 3, 4) + poll("[0 1]") +
		"| 9 invoke txn [[:poll] [:send 8 5]] | 9 fail txn [[:poll {7 [[2 2]]}] [:send 8 5]] |"
	for _, c := range []struct{ name, ops, want, note string }{
		{"committed", pair("ok", "") + both, "valid", "committed transactions with sends: 2"},
		{"torn", pair("ok", "") + half, "1 lost-write, 1 torn-transaction", ""},
		{"aborted", pair("fail", "") + neither, "valid", "aborted transactions with sends: 1"},
		{"aborted and read", pair("fail", "") + half, "1 aborted-read", ""},
		{"info, committed", pair("info", "") + both, "valid", "indeterminate transactions with sends: 1"},
		{"info, aborted", pair("info", "") + neither, "valid", ""},
		{"info, torn", pair("info", "") + half, "1 lost-write, 1 torn-transaction", ""},
		{"info without offsets, half read", "0 invoke send [[:send 7 1] [:send 8 2]] |" + half, "unknown", ""},
		{"fenced commit", pair("fail", ":error :producer-fenced") + both, "valid", "Jepsen reports G1a"},
		{"fenced commit, torn", pair("fail", ":error :producer-fenced") + half, "1 lost-write, 1 torn-transaction", ""},
		{
			"fenced before the commit",
			"0 invoke send [[:send 7 1] [:send 8 2]] | 0 fail send [[:send 7 [0 1]] [:send 8 2]] :error :producer-fenced |" + half,
			"1 aborted-read", "",
		},
		{"fenced abort", pair("fail", `:error {:tried-commit? false :abort-error "ProducerFenced"}`) + both, "2 aborted-read", ""},
		{"failed commit, then abort", pair("fail", ":error {:tried-commit? true :abort-ok? true}") + both, "2 aborted-read", ""},
		{"failed commit and abort", pair("fail", ":error {:tried-commit? true :abort-ok? false}") + both, "unknown", ""},
		{"fenced commit, failed abort", pair("fail", `:error {:tried-commit? true :body-error "ProducerFenced"}`) + both, "valid", "G1a"},
		{"failed commit, fenced abort", pair("fail", `:error {:tried-commit? true :abort-error "ProducerFenced"}`) + both, "unknown", ""},
		{
			"fenced at an unknown step",
			"0 invoke send [[:send 7 1] [:send 8 2]] | 0 fail send [[:send 7 1] [:send 8 2]] :error :producer-fenced |" + both,
			"unknown", "",
		},
		{"a key with a decimal point", "0 txn [[:send 7.0 1]] -> [[:send 7.0 [0 1]]] |" + poll("[0 1]"), "valid", ""},
		{"own write", "0 txn [[:send 7 1] [:poll]] -> [[:send 7 [0 1]] [:poll {7 [[0 1]]}]]", "1 precommitted-read", ""},
		{"mutual reads", crossed + "1 ok txn [[:poll {7 [[0 1]]}] [:send 8 [0 2]]]", "1 G1c", ""},
		{"one read", crossed + "1 ok txn [[:poll {}] [:send 8 [0 2]]] |" + poll("[0 1]"), "valid", ""},
		{
			"interleaved writes",
			"1 invoke txn [[:send 7 1] [:send 7 3]] |" + send(0, 2, 2) + "1 ok txn [[:send 7 [0 1]] [:send 7 [4 3]]]" + audit,
			"valid", "1 G0, allowed by Kafka's design",
		},
		{
			"a write and a read",
			"1 invoke txn [[:send 8 9] [:poll]] | 0 send [[:send 8 2] [:send 7 1]] -> [[:send 8 [1 2]] [:send 7 [0 1]]] |" +
				"1 ok txn [[:send 8 [0 9]] [:poll {7 [[0 1]]}]] | 9 poll [[:poll]] -> [[:poll {8 [[0 9] [1 2]]}]]",
			"valid", "1 G1c, allowed by Kafka's design",
		},
		{"rewound after an abort", aborted + poll("[2 2] [4 3]"), "valid", ""},
		{"not rewound", aborted + poll("[4 3]") + audit, "1 poll-skip", ""},
		{"never processed", "9 subscribe [7] |" + aborted + poll("[4 3]"), "1 skipped-message", ""},
	} {
		res, err := models.Check(t.Context(), parseHistory(t, c.ops), models.Options{})
		require.NoError(t, err, c.name)
		assert.Equal(t, c.want, summarize(res), c.name)
		assert.Contains(t, strings.Join(res.Notes, "\n"), c.note, c.name)
	}
}

func checkFile(t *testing.T, file []byte) string {
	t.Helper()
	h, err := jepsen.Read(file, nil)
	require.NoError(t, err)
	res, err := models.Check(t.Context(), h, models.Options{})
	require.NoError(t, err)
	return summarize(res)
}

func TestFencedCommitInATextHistory(t *testing.T) {
	const file = "0\t:invoke\t:send\t[[:send 7 1]]\n0\t:fail\t:send\t[[:send 7 [0 1]]]\t%s\n" +
		"1\t:invoke\t:poll\t[[:poll]]\n1\t:ok\t:poll\t[[:poll {7 [[0 1]]}]]\n"
	for why, want := range map[string]string{
		":producer-fenced": "valid", "ProducerFencedException: (epoch": "valid", ":invalid-topic": "1 aborted-read", "": "1 aborted-read",
	} {
		require.Equal(t, want, checkFile(t, fmt.Appendf(nil, file, why)), why)
	}
}

func TestExportedTransactions(t *testing.T) {
	for want, visible := range map[string][]histories.Message{
		"valid":          histtest.Msgs(0, 1, 2),
		"1 aborted-read": histtest.Msgs(0, 1, 2, 3),
		"1 lost-write, 1 torn-transaction, 1 nonlinearizable": histtest.Msgs(0, 1),
	} {
		b := histtest.New()
		committed, abandoned, open := b.Txn(0, 1), b.Txn(1, 2), b.Txn(2, 3)
		committed.Send(0, 1).OK(0)
		committed.Send(0, 2).OK(1)
		abandoned.Send(0, 3).OK(2)
		open.Send(0, 4).OK(3)
		open.Commit()
		committed.Commit().Done()
		b.Final(3, 0, 0).Next(7).OK(7, histtest.Msgs(0, 1, 2, 3, 4)...)
		b.Final(4, 0, 0).Stable(7).OK(7, visible...)
		var file bytes.Buffer
		require.NoError(t, jepsen.Write(&file, b.History()))
		require.Equal(t, want, checkFile(t, file.Bytes()), file.String())
	}
}
