package experiment

import (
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
