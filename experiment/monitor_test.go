package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/workloads/log"
)

func TestRunThatAnnouncedALossIsNeverValid(t *testing.T) {
	l := NewLiveCheck(&Recording{})
	l.Counters.CountAnomalies(&judge.AnomalySummary{Class: checker.LostWrite, Count: 2})
	res := &Result{}
	l.Complete(res)
	require.Equal(t, judge.ExitUnknown, res.Summary.Exit)
	res.applyGate(Gate{FailOn: []string{"lost"}})
	require.Equal(t, judge.ExitInvalid, res.Summary.Exit)
}

func TestLiveCheckNeedsAcknowledgements(t *testing.T) {
	for _, remote := range []Remote{{}, {Canary: true}, {Metrics: "0"}} {
		r := &Recording{}
		r.Env, r.Workload, r.Remote, r.guarantee.NoAcks = EnvExternal, log.Name, remote, true
		monitor, err := r.openMonitor()
		if len(remote.flags()) > 0 {
			require.ErrorContains(t, err, "need acknowledgements")
		} else {
			require.IsType(t, unmonitored{}, monitor)
		}
	}
}

// A test gets the live check, because retention could otherwise hide a loss. It is told that it
// cannot have a canary.
func TestWithoutTheCommandThereIsALiveCheckButNoCanary(t *testing.T) {
	r := &Recording{}
	r.Env, r.Workload = EnvExternal, log.Name
	monitor, err := r.openMonitor()
	require.NoError(t, err)
	require.IsType(t, &LiveCheck{}, monitor)

	for _, remote := range []Remote{{Canary: true}, {Metrics: "0"}} {
		_, err := Standard().Run(t.Context(), Spec{Env: EnvExternal, Remote: remote}, Hooks{})
		require.ErrorContains(t, err, "use assay run")
	}
}
