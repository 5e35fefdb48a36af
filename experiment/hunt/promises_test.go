package hunt

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
)

func TestUntestedPromiseKeepsAHuntFromPassing(t *testing.T) {
	for seeds, want := range map[int]int{0: judge.ExitUnknown, 2: judge.ExitValid} {
		o := testOptions(t)
		o.Seeds, o.Budget, o.Spec.Waive = seeds, 3*time.Minute, nil
		r := new(fakeSystem).runHunt(t, o, time.Hour)
		require.Equal(t, want, r.Exit, r.Text())
		if want == judge.ExitUnknown {
			require.Contains(t, r.Unknown[0], "fsync was not tested in master-slave mode with the log workload: the nodes did not lose power")
		}
	}
}

func TestUndecidedLossKeepsAHuntFromPassingUntilItIsAccepted(t *testing.T) {
	hunt := func(accept ...string) *Result {
		o := testOptions(t)
		o.Seeds, o.Accept = 4, accept
		return (&fakeSystem{faulty: 1, permitted: contract.Doubtful(allowEverything)}).runHunt(t, o, time.Hour)
	}
	r := hunt()
	require.Equal(t, 3, r.Runs.Valid, r.Text())
	require.Equal(t, judge.ExitUnknown, r.Exit)
	require.Contains(t, r.Unknown[0], "a loss is undecided, and "+r.Inconclusive[0].ID)

	var ids []string
	for _, g := range r.Inconclusive {
		ids = append(ids, g.ID)
	}
	require.Equal(t, judge.ExitValid, hunt(ids...).Exit)
}

func TestOutageOnAnOverloadedMachineKeepsAHuntFromPassing(t *testing.T) {
	for exemption, want := range map[string]string{
		judge.OverloadExemption:  "an outage in seed 7 is undecided, because the test machine was overloaded",
		"kafka/unclean-election": "",
	} {
		h := &hunter{result: &Result{}}
		run := &completedRun{Result: &experiment.Result{}, kind: kindSearch}
		run.Summary.Seed, run.Summary.Exit = 7, judge.ExitUnknown
		run.Summary.Exemptions = []judge.ExemptionUse{{Name: exemption}}
		require.NoError(t, h.addInconclusive(t.Context(), run))
		require.Equal(t, want, h.result.untestedReason())
	}
}

func TestRunWithAnAcceptedFailureTestsOnlyWhatItAttacked(t *testing.T) {
	for name, c := range map[string]struct {
		status   string
		attacked []judge.Promise
		gaps     []judge.Reason
		tested   bool
	}{
		"passed without effect":    {status: statusPassed},
		"passed, and counted":      {status: statusPassed, attacked: []judge.Promise{judge.PromiseFsync}, tested: true},
		"exposed the failure":      {status: statusFailed, tested: true},
		"failed, and not verified": {status: statusFailed, attacked: []judge.Promise{judge.PromiseFsync}, gaps: []judge.Reason{judge.ReasonMissingEvidence}},
	} {
		r := Result{Untested: []UntestedPromise{{Promise: judge.PromiseFsync, attack: experiment.PromiseAttack{Episode: "crash-all"}}}}
		run := &completedRun{Result: &experiment.Result{Gaps: c.gaps}, config: new(Configuration)}
		run.Summary.Exit, run.Summary.Attacked = judge.ExitInvalid, c.attacked
		r.markTested(run, &ListEntry{Episode: "crash-all", Status: c.status, isDone: true})
		require.Equal(t, c.tested, len(r.Untested) == 0, name)
	}
}

func TestSnapshotsAreAPromiseIfTheClientHasThem(t *testing.T) {
	reason := func(snapshotErr error) string {
		o := testOptions(t)
		o.Budget = time.Minute
		return (&fakeSystem{snapshot: func() error { return snapshotErr }}).runHunt(t, o, time.Hour).untestedReason()
	}
	require.Empty(t, reason(nil))
	require.Contains(t, reason(errors.New("denied")), "snapshots was not tested")
}
