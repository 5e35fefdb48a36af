package checker_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/availability"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/keys"
	"github.com/assay-project/assay/checker/linear"
	"github.com/assay-project/assay/checker/lookups"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

const corpusDir = "../histories/corpus"

// strictCheckers returns the log checkers with their strictest settings: two replicas per
// acknowledgement, linearizable polls, and outages of at most 10 s.
func strictCheckers() []checker.Checker {
	return []checker.Checker{
		delivery.New(), order.New(), replicas.New(replicas.Config{Copies: 2}),
		availability.New(availability.Config{Budget: 10 * time.Second}), linear.New(linear.Config{ReadsUnderLoad: true}),
		lookups.New(lookups.Config{Fresh: func(int32, int64, int64) bool { return true }}),
	}
}

// checkersFor returns strictCheckers, plus the keys checker if the history has keyed messages.
func checkersFor(h histories.History) []checker.Checker {
	if slices.ContainsFunc(h, func(op histories.Op) bool { return op.Key > 0 }) {
		return append(strictCheckers(), keys.New())
	}
	return strictCheckers()
}

// expectation is the expected result for one history of the corpus.
type expectation struct {
	file    string
	verdict string
	classes []string
}

// readExpectations reads expected.tsv.
func readExpectations(t *testing.T) (rows []expectation) {
	f, err := os.Open(filepath.Join(corpusDir, "expected.tsv"))
	require.NoError(t, err)
	defer f.Close()
	s := bufio.NewScanner(f)
	for s.Scan() {
		if strings.HasPrefix(s.Text(), "#") {
			continue
		}
		cols := strings.Split(s.Text(), "\t")
		require.Len(t, cols, 4, "%s", s.Text())
		g := expectation{file: cols[0], verdict: cols[1]}
		if cols[2] != "-" {
			g.classes = strings.Split(cols[2], ",")
		}
		rows = append(rows, g)
	}
	require.NoError(t, s.Err())
	return rows
}

func TestCorpus(t *testing.T) {
	rows := readExpectations(t)
	for _, g := range rows {
		t.Run(g.file, func(t *testing.T) {
			h, w, err := histories.ReadFile(filepath.Join(corpusDir, g.file))
			require.NoError(t, err)
			require.False(t, w.Any())
			rep := checker.Run(t.Context(), h, checkersFor(h)...)
			var classes []string
			for _, a := range rep.Anomalies() {
				require.NotEmpty(t, a.Explanation)
				require.True(t, slices.IsSorted(a.Witnesses))
				for _, i := range a.Witnesses {
					require.Less(t, i, int64(len(h)))
				}
				classes = append(classes, string(a.Class))
				t.Log(a.Class, ": ", a.Explanation)
			}
			slices.Sort(classes)
			require.Equal(t, g.classes, slices.Compact(classes), "%v", rep.Reasons())
			require.Equal(t, g.verdict, rep.Verdict.String(), "%v", rep.Reasons())

			f, err := os.ReadFile(filepath.Join(corpusDir, g.file))
			require.NoError(t, err)
			packed, _, err := recorded.ReadPacked(bytes.NewReader(f))
			require.NoError(t, err)
			again := checker.Run(t.Context(), packed, checkersFor(h)...)
			require.Equal(t, rep.Anomalies(), again.Anomalies(), "a packed history must give the same anomalies")
		})
	}
	for _, dir := range []string{"good", "bad", "unknown"} {
		files, err := filepath.Glob(filepath.Join(corpusDir, dir, "*.jsonl"))
		require.NoError(t, err)
		for _, f := range files {
			rel := filepath.Join(dir, filepath.Base(f))
			require.True(t, slices.ContainsFunc(rows, func(g expectation) bool { return g.file == rel }), "%s has no row in expected.tsv", rel)
		}
	}
}

// For each anomaly class, the corpus has a history that shows it and a similar valid history.
func TestCorpusIsComplete(t *testing.T) {
	rows := readExpectations(t)
	for _, c := range []checker.Class{
		checker.LostWrite, checker.Unseen, checker.Duplicate, checker.Phantom, checker.AbortedRead, checker.InconsistentOffsets,
		checker.NonmonotonicSend, checker.NonmonotonicPoll, checker.PollSkip, checker.UncommittedRead, checker.RolledBackRead, checker.StaleRead,
		checker.ReplicaDivergence, checker.WeakAckLie, checker.Nonlinearizable, checker.Stall, checker.WrongListOffset, checker.NonmonotonicKey,
	} {
		for _, want := range []expectation{{"good/" + string(c) + ".jsonl", "valid", nil}, {"bad/" + string(c) + ".jsonl", "invalid", []string{string(c)}}} {
			i := slices.IndexFunc(rows, func(g expectation) bool { return g.file == want.file })
			require.GreaterOrEqual(t, i, 0, want.file)
			require.Equal(t, want.verdict, rows[i].verdict)
			if want.classes != nil {
				require.Contains(t, rows[i].classes, want.classes[0])
			}
		}
	}
}

// A checker whose context ends must report Unknown, and neither Valid nor Invalid.
func TestCanceledCheckIsUnknown(t *testing.T) {
	h, _, err := histories.ReadFile(filepath.Join(corpusDir, "bad/lost-write.jsonl"))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range strictCheckers() {
		res := c.Check(ctx, h)
		if c.Name() != "availability" { // it may finish its single pass anyway
			require.Equal(t, checker.Unknown, res.Verdict, c.Name())
			require.Contains(t, res.Reason, "timed out", c.Name())
		}
	}
}

// A default run of 60 s has 12,000 operations on 3 partitions.
func BenchmarkCheckers(b *testing.B) {
	for _, n := range []int{12_000, 500_000} {
		h := histtest.Load(2*n, 3, 5)
		for _, c := range strictCheckers() {
			b.Run(fmt.Sprint(c.Name(), "/", n), func(b *testing.B) {
				for b.Loop() {
					res := c.Check(b.Context(), h)
					require.Empty(b, res.Anomalies)
					if c.Name() != "replicas" { // it needs scans, and this load has none
						require.Equal(b, checker.Valid, res.Verdict, res.Reason)
					}
				}
			})
		}
	}
}
