package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/internal/canary"
	"github.com/assay-project/assay/workloads/log"
)

func TestRunThatAnnouncedALossIsNeverValid(t *testing.T) {
	l := canary.NewLiveCheck(canary.Settings{}, nil)
	l.Metrics.CountAnomalies(&judge.AnomalySummary{Class: checker.LostWrite, Count: 2})
	res := &Result{}
	res.addLiveResults(l, nil)
	require.Equal(t, judge.ExitUnknown, res.Summary.Exit)
	res.applyGate(Gate{FailOn: []string{"lost"}})
	require.Equal(t, judge.ExitInvalid, res.Summary.Exit)
}

func TestLiveCheckNeedsAcknowledgements(t *testing.T) {
	for _, remote := range []Remote{{}, {Canary: true}, {Metrics: "0"}} {
		p := &resolvedSpec{}
		p.Env, p.Workload, p.Remote, p.guarantee.NoAcks = EnvExternal, log.Name, remote, true
		_, err := p.openLiveCheck()
		require.Equal(t, len(remote.flags()) > 0, err != nil)
		require.Nil(t, p.live)
	}
}
