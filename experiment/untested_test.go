package experiment

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

func TestSuggestionsFitTheEnvironment(t *testing.T) {
	const standard = "--nemesis standard"
	for env, want := range map[string][]string{
		EnvSim:      {standard, standard, standard},
		EnvDocker:   {"--set disk=ext4 " + standard, standard, standard},
		EnvLocal:    {"--env docker " + standard, "--env docker " + standard, standard},
		EnvExternal: {"", "", ""},
	} {
		m := &harness.Manifest{Env: env, Target: "reference", Mode: "dledger", Nodes: 3, Workload: "log"}
		m.Load.Time, m.Versions.OS = time.Minute, "darwin/arm64"
		res := &Result{run: recorded.Of(histories.History{})}
		res.Summary.Acknowledgements.Total = 1
		res.Summary.Untested = []judge.Untested{
			{Promise: judge.PromiseFsync}, {Promise: judge.PromiseReplication}, {Promise: judge.PromiseFreshReads},
		}
		res.reportUntested(m)
		require.Equal(t, judge.ExitValid, res.Summary.Exit, "only the standard test needs every promise")
		require.Equal(t, want, mapSlice(res.Summary.Untested, func(u judge.Untested) string { return u.Try }), env)
	}
}

func TestSeedsListOnlyWhatNoSeedTested(t *testing.T) {
	fsync, crash := judge.Untested{Promise: judge.PromiseFsync}, judge.Untested{Promise: judge.PromiseCrash}
	seeds := []judge.Summary{
		{Untested: []judge.Untested{fsync, crash}},
		{Untested: []judge.Untested{fsync}, Tested: []judge.Promise{crash.Promise}, Exit: judge.ExitPermitted},
		{}, // its configuration promises neither
	}
	require.Equal(t, []judge.Untested{fsync}, mergeSummaries(&Spec{}, seeds, "").Untested)
	seeds[2].Exit = judge.ExitInvalid
	require.Empty(t, mergeSummaries(&Spec{}, seeds, "").Untested)
}

func TestErrorOfOneWorkloadHidesNoViolationOfAnother(t *testing.T) {
	specs := mapSlice([]string{"log", "register", "queue"}, func(w string) Resolved { return Resolved{Spec: Spec{Workload: w}} })
	valid, invalid := new(Result), new(Result)
	valid.Warnings, valid.Removed, invalid.Summary.Exit = []string{"cleanup failed"}, true, judge.ExitInvalid
	res, err := mergeWorkloads(specs, []*Result{valid, nil, invalid}, []error{nil, errors.New("no space"), nil}, nil)
	require.NoError(t, err)
	require.Same(t, invalid, res)
	require.Equal(t, []string{"the log workload: cleanup failed", "the register workload: no space"}, res.Warnings)
	require.Equal(t, []judge.WorkloadRun{
		{Workload: "log", Verdict: "valid"}, {Workload: "register", Verdict: "error", Exit: judge.ExitError},
	}, res.Summary.OtherWorkloads)

	_, err = mergeWorkloads(specs[:2], []*Result{valid, nil}, []error{nil, errors.New("no space")}, nil)
	require.Error(t, err, "a workload without a result is no pass")
}

func TestPlanGetsAClosingCrashOnRequest(t *testing.T) {
	for _, requested := range []bool{false, true} {
		spec := Spec{ClosingCrash: requested}
		spec.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "pause:follower", At: time.Second, For: time.Second}}}
		p, err := Standard().prepare(spec)
		require.NoError(t, err)
		require.Equal(t, requested, len(p.plan.Closing) > 0)
	}
}

func TestGivenPlanKeepsItsClosingCrashOnlyWhereItIsSafe(t *testing.T) {
	named, err := Standard().prepare(Spec{Mode: "dledger", Nemesis: []string{"pause:follower"}})
	require.NoError(t, err)
	require.NotEmpty(t, named.plan.Closing)
	for reason, spec := range map[string]Spec{
		"":                             {Mode: "dledger"},
		"this guarantee allows a loss": {Mode: "isr", Options: map[string]string{"preset": "vendor"}},
		"does not support it":          {Mode: "dledger", Env: EnvLocal},
	} {
		spec.Plan.Plan = &named.plan
		p, err := Standard().prepare(spec)
		require.NoError(t, err)
		require.Equal(t, reason == "", len(p.plan.Closing) > 0, reason)
		require.Contains(t, strings.Join(p.warnings, "\n"), reason)
	}
	for _, given := range []*harness.Plan{nil, &named.plan} {
		existing := *named
		existing.Env, existing.Plan.Plan = EnvExternal, given
		require.NoError(t, existing.planClosingCrash())
		require.Empty(t, existing.plan.Closing)

		compared := *named
		compared.isCompared, compared.Plan.Plan = true, given
		require.NoError(t, compared.planClosingCrash())
		require.Empty(t, compared.plan.Closing)
	}
}
