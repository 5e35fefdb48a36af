package txn_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/models"
	"github.com/assay-project/assay/histories/jepsen"
	"github.com/assay-project/assay/internal/testing/trials"
)

// Package models has its own checks for Jepsen's histories, which lack consumer offsets, producers and
// the times of commits. On the records that remain, it must agree with the brute-force checker too.
func TestJepsenModelAgreesWithBruteForce(t *testing.T) {
	atomic := func(in *interpretation) bool {
		clear(in.violated)
		in.checkRecords()
		return !in.violated[checker.AbortedRead] && !in.violated[checker.TornTransaction]
	}
	seen := make(map[checker.Verdict]int)
	for seed := range trials.Size(1000, 10_000) {
		h := generate(uint64(seed), 10+seed%31, 0.1)
		var file bytes.Buffer
		require.NoError(t, jepsen.Write(&file, h))
		exported, err := jepsen.Read(file.Bytes(), nil)
		require.NoError(t, err)
		got, err := models.Check(t.Context(), exported, models.Options{})
		require.NoError(t, err)
		seen[got.Verdict()]++
		switch all := interpretations(h); {
		case slices.ContainsFunc(all, (*interpretation).valid):
			require.NotEqual(t, checker.Invalid, got.Verdict(), "seed %d: %+v\n%s", seed, got, &file)
		case slices.ContainsFunc(all, atomic):
		case all[0].violated[checker.HangingTransaction]: // a final read is incomplete
			require.NotEqual(t, checker.Valid, got.Verdict(), "seed %d: %+v\n%s", seed, got, &file)
		default:
			require.Equal(t, checker.Invalid, got.Verdict(), "seed %d: %+v\n%s", seed, got, &file)
		}
	}
	require.Greater(t, min(seen[checker.Valid], seen[checker.Invalid]), 100)
}
