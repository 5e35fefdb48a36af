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
	"github.com/assay-project/assay/checker/replay/replaytest"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// The reference broker's event logs are the oracle for black-box verdicts and root causes, which
// rely only on externally observed state. ASSAY_SEEDS sets the number of runs.
func TestBlackBoxVerdictAgreesWithEventLogs(t *testing.T) {
	t.Run("known loss", func(t *testing.T) {
		whiteBox := recordLossy(t)
		got := compareBlackBoxCheck(t, whiteBox).Summary
		require.Equal(t, judge.ExitPermitted, got.Exit)
		require.NotEqual(t, unknownCause, got.Causes[0].Name)
		require.Equal(t, whiteBox.Summary.Causes[0].Name, got.Causes[0].Name)

		// The faults cannot reach the first message, which was replicated long before them.
		forged, first := slices.Clone(replaytest.Outside(whiteBox.Recorded())), whiteBox.Recorded().Sends[0].Value
		for i := range forged {
			if op := &forged[i]; op.F == histories.Final || op.F == histories.Scan {
				op.Msgs = slices.DeleteFunc(slices.Clone(op.Msgs), func(m histories.Message) bool { return m.Value == first })
			}
		}
		worst := checkWithManifestOf(t, whiteBox, forged).Summary.Anomalies[0]
		require.Equal(t, checker.LostWrite, worst.Class)
		require.False(t, worst.Permitted, worst.Explanation)
	})
	modes := []string{"master-slave", "isr", "dledger"}
	for i := range trials.Seeds(6) {
		spec := swarmSpec(uint64(i + 1))
		spec.Mode, spec.Time, spec.Rate = modes[(i+1)%len(modes)], 30*time.Second, 50
		t.Run(fmt.Sprintf("%s-%d", spec.Mode, spec.Seed), func(t *testing.T) {
			t.Parallel()
			spec.Store, spec.Keep = t.TempDir(), KeepAlways
			whiteBox, err := Standard().Run(t.Context(), spec, Hooks{})
			require.NoError(t, err)
			compareBlackBoxCheck(t, whiteBox)
		})
	}
}

// checkWithManifestOf checks a history with a run's manifest, but without its event logs.
func checkWithManifestOf(t *testing.T, whiteBox *Result, h histories.History) *Result {
	t.Helper()
	dir, _, err := openRunOrHistory(whiteBox.Summary.Run)
	require.NoError(t, err)
	manifest, err := readManifest(dir)
	require.NoError(t, err)
	run := recorded.Of(h)
	require.NotEmpty(t, run.Events.Observations)
	blackBox, err := Standard().checkRecords(t.Context(), checkInput{manifest: manifest, records: records{run: run}})
	require.NoError(t, err)
	return blackBox
}

// compareBlackBoxCheck checks a run again with observations in place of its event logs, and asserts
// that the results agree.
func compareBlackBoxCheck(t *testing.T, whiteBox *Result) *Result {
	t.Helper()
	blackBox := checkWithManifestOf(t, whiteBox, replaytest.Outside(whiteBox.Recorded()))
	t.Logf("%s with event logs, %s without: %+v", whiteBox.Summary.Verdict, blackBox.Summary.Verdict, blackBox.Summary.Strength)

	if blackBox.Summary.Exit == judge.ExitInvalid {
		assert.Equal(t, judge.ExitInvalid, whiteBox.Summary.Exit, "%s\n%s", whiteBox.Summary.Reproduce, blackBox.Why())
	}
	for _, got := range blackBox.Summary.Causes {
		if want := causesOf(whiteBox, got.Class, got.Values); got.Name != unknownCause && len(want) > 0 {
			assert.Contains(t, want, got.Name, "%s\n%s", whiteBox.Summary.Reproduce, got.Text)
		}
	}
	return blackBox
}

const unknownCause = "not-known"

// causesOf returns the named causes of some messages. A cause lists only its first messages, so if
// none lists one of these, it returns all causes of the class.
func causesOf(res *Result, class checker.Class, values []int64) []string {
	var matching, all []string
	for _, c := range res.Summary.Causes {
		if c.Class != class || c.Name == unknownCause {
			continue
		}
		all = append(all, c.Name)
		if slices.ContainsFunc(c.Values, func(v int64) bool { return slices.Contains(values, v) }) {
			matching = append(matching, c.Name)
		}
	}
	if len(matching) > 0 {
		return matching
	}
	return all
}
