package hunt

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

func TestIndexListsReachedAndUnreachedEvents(t *testing.T) {
	c := &Configuration{Mode: "m", Runs: Counts{Valid: 3}, Coverage: newCoverage()}
	for _, rolls := range []int{40, 0, 2} {
		c.Coverage.add(&judge.Summary{Covered: &judge.Covered{Events: map[string]int{"roll": rolls, "reset": 0}}}, false)
	}
	r := Result{Configurations: []*Configuration{c}}
	require.Equal(t, []Gap{{Kind: "event", Mode: "m", Name: "reset"}}, r.coverageGaps())
	index := filepath.Join(t.TempDir(), IndexFile)
	require.NoError(t, writeIndex(index, &r))
	require.Contains(t, readFile(t, index), `roll <span class="soft">(2 runs)`)
}

func TestFaultOfAFixedPlanIsReached(t *testing.T) {
	c := &Configuration{Mode: "m", Runs: Counts{Valid: 2}, Coverage: newCoverage()}
	c.Coverage.add(&judge.Summary{Covered: &judge.Covered{}, Faults: []judge.FaultRecord{{Name: "kill"}, {Name: "wipe"}}}, false)
	c.Coverage.add(&judge.Summary{Faults: []judge.FaultRecord{{Name: "kill", Effect: "n1 killed"}, {Name: "wipe"}}}, false)
	r := Result{Configurations: []*Configuration{c}}
	require.Equal(t, []Gap{{Kind: "fault", Mode: "m", Name: "wipe"}}, r.coverageGaps())
}

func TestNeverReachedOmitsImpossibleStates(t *testing.T) {
	var r Result
	for _, mode := range []string{"isr", "dledger"} {
		c := &Configuration{Mode: mode, Coverage: newCoverage()}
		c.Coverage.add(&judge.Summary{Mode: mode, Covered: &judge.Covered{}}, true)
		r.Configurations = append(r.Configurations, c)
	}
	gaps := r.coverageGaps()
	require.Contains(t, gaps, Gap{Kind: "state", Mode: "isr", Name: "the ISR shrinks"})
	require.NotContains(t, gaps, Gap{Kind: "state", Mode: "dledger", Name: "the ISR shrinks"})
	require.Contains(t, gaps, Gap{Kind: "state", Mode: "dledger", Name: "the voters change"})
	require.NotContains(t, gaps, Gap{Kind: "state", Mode: "isr", Name: "the voters change"})
}

func TestSomeSeedsUseRecommendedOptionsUnlessTheUserSetThem(t *testing.T) {
	for want, given := range map[int]map[string]string{4: nil, 0: {"flush": "sync"}} {
		h := &hunter{setup: setup{Options: testOptions(t), catalog: new(fakeSystem).catalog()}}
		h.Spec.Options = given
		h.catalog.Targets[0].Modes[0].Recommended = map[string]string{"flush": "async"}
		c, err := h.newConfiguration(t.Context(), "master-slave", "log")
		require.NoError(t, err)
		runs := make(map[string]int)
		s := c.spec
		for s.Seed = 10; s.Seed < 20; s.Seed++ {
			runs[h.varyDurability(c, s).Options["flush"]]++
		}
		require.Equal(t, want, runs["async"])
		require.Equal(t, 10-want, runs["sync"])
		require.Equal(t, want, c.RecommendedRuns)
		summary := (&Result{Configurations: []*Configuration{c}}).Text()
		require.Equal(t, want > 0, strings.Contains(summary, "vendor"), summary)
		require.Equal(t, want > 0, strings.Contains(summary, "4 runs started with flush=async, as the vendor recommends"), summary)
	}
}
