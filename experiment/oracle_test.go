package experiment

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/trials"
)

// The event logs of the reference broker are the oracle for verdicts and causes that rest on
// observations. ASSAY_SEEDS sets the number of runs.
func TestOutsideViewAgreesWithEventLogs(t *testing.T) {
	t.Run("known loss", func(t *testing.T) {
		inside := recordLossy(t)
		got := checkFromOutside(t, inside).Summary
		require.Equal(t, judge.ExitPermitted, got.Exit)
		require.NotEqual(t, unknownCause, got.Causes[0].Name)
		require.Equal(t, inside.Summary.Causes[0].Name, got.Causes[0].Name)

		// The faults cannot reach the first message, which was replicated long before them.
		forged, first := slices.Clone(replay.Outside(inside.Recorded())), inside.Recorded().Sends[0].Value
		for i := range forged {
			if op := &forged[i]; op.F == histories.Final || op.F == histories.Scan {
				op.Msgs = slices.DeleteFunc(slices.Clone(op.Msgs), func(m histories.Message) bool { return m.Value == first })
			}
		}
		worst := judgeAs(t, inside, forged).Summary.Anomalies[0]
		require.Equal(t, checker.LostWrite, worst.Class)
		require.False(t, worst.Permitted, worst.Explanation)
	})
	modes := []string{"master-slave", "isr", "dledger"}
	for i := range trials.Seeds(6) {
		spec := swarming(uint64(i + 1))
		spec.Mode, spec.Time, spec.Rate = modes[(i+1)%len(modes)], 30*time.Second, 50
		t.Run(fmt.Sprintf("%s-%d", spec.Mode, spec.Seed), func(t *testing.T) {
			t.Parallel()
			spec.Store, spec.Keep = t.TempDir(), KeepAlways
			inside, err := Standard().Run(t.Context(), spec, Hooks{})
			require.NoError(t, err)
			checkFromOutside(t, inside)
		})
	}
}

// judgeAs judges a history with the manifest of a run, and without its event logs.
func judgeAs(t *testing.T, inside *Result, h histories.History) *Result {
	t.Helper()
	dir, _, err := open(inside.Summary.Run)
	require.NoError(t, err)
	manifest, err := readManifest(dir)
	require.NoError(t, err)
	run := recorded.Of(h)
	require.NotEmpty(t, run.Events.Observations)
	outside, err := Standard().judge(t.Context(), stored{manifest: manifest, records: records{run: run}})
	require.NoError(t, err)
	return outside
}

// checkFromOutside judges a run again with observations in place of its event logs, and compares.
func checkFromOutside(t *testing.T, inside *Result) *Result {
	t.Helper()
	outside := judgeAs(t, inside, replay.Outside(inside.Recorded()))
	t.Logf("%s with event logs, %s without: %+v", inside.Summary.Verdict, outside.Summary.Verdict, outside.Summary.Strength)

	if outside.Summary.Exit == judge.ExitInvalid {
		assert.Equal(t, judge.ExitInvalid, inside.Summary.Exit, "%s\n%s", inside.Summary.Reproduce, outside.Why())
	}
	for _, got := range outside.Summary.Causes {
		if want := causesOf(inside, got.Class, got.Values); got.Name != unknownCause && len(want) > 0 {
			assert.Contains(t, want, got.Name, "%s\n%s", inside.Summary.Reproduce, got.Text)
		}
	}
	return outside
}

const unknownCause = "not-known"

// causesOf returns the named causes of some messages. A cause lists only its first messages, so if
// none lists one of these, it returns all causes of the class.
func causesOf(res *Result, class checker.Class, values []int64) []string {
	var listing, all []string
	for _, c := range res.Summary.Causes {
		if c.Class != class || c.Name == unknownCause {
			continue
		}
		all = append(all, c.Name)
		if slices.ContainsFunc(c.Values, func(v int64) bool { return slices.Contains(values, v) }) {
			listing = append(listing, c.Name)
		}
	}
	if len(listing) > 0 {
		return listing
	}
	return all
}
