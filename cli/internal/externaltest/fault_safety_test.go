package externaltest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
)

func TestNextFaultWaitsForTheISRWithinTheRunTime(t *testing.T) {
	const sec = time.Second
	for name, c := range map[string]struct {
		rejoinAt, runTime time.Duration
		secondFaultAt     time.Duration // zero if the second fault is skipped
		exit              int
		wantText          string
	}{
		"on time":           {rejoinAt: 6 * sec, runTime: 30 * sec, secondFaultAt: 10 * sec},
		"late":              {rejoinAt: 20 * sec, runTime: 30 * sec, secondFaultAt: 22 * sec},
		"healed too late":   {rejoinAt: 27 * sec, runTime: 30 * sec, secondFaultAt: 29 * sec},
		"after --time":      {rejoinAt: 32 * sec, runTime: 30 * sec, wantText: "--time is over"},
		"after the timeout": {rejoinAt: 72 * sec, runTime: 80 * sec, exit: judge.ExitUnknown, wantText: "n2 did not catch up within 60 s"},
	} {
		// The node lags in the run's topic after a kill, and in one of the user's topics after a pause.
		for fault, marker := range map[string]string{"kill": "behind", "pause": "behind-elsewhere"} {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster(t, 3)
				s := f.spec()
				s.Time, s.Rate = c.runTime, 10
				s.Remote.Operator = f.writeHook("kill|pause) touch down.$2; [ $2 = n3 ] || touch " + marker + ".$2;;\nstart|resume) rm -f down.$2;;")
				s.Plan.Plan = &harness.Plan{Sequential: true, Strikes: []harness.Strike{
					{ID: 1, Fault: fault, At: sec, For: 3 * sec, Nodes: []harness.NodeID{"n2"}},
					{ID: 2, Fault: fault, At: 10 * sec, For: 3 * sec, Nodes: []harness.NodeID{"n3"}},
				}}
				time.AfterFunc(c.rejoinAt, func() { assert.NoError(t, os.Remove(filepath.Join(f.dir, marker+".n2"))) })
				res, err := f.catalog().Run(t.Context(), s, experiment.Hooks{})
				require.NoError(t, err, name)
				require.Equal(t, c.exit, res.Summary.Exit, "%s: %s", name, res.Why())

				events, skipped := res.Recorded().Events, c.secondFaultAt == 0
				second := events.Strikes[1]
				require.Equal(t, skipped, !strings.Contains(f.hookCalls(), "n3"), name)
				require.Equal(t, skipped, strings.Contains(strings.Join(res.Warnings, "\n"), "1 skipped fault: "+fault), name)
				if skipped {
					require.Contains(t, second.Err+res.Why(), c.wantText, name)
					require.InDelta(t, c.runTime, events.Load().Time, float64(2*sec), name)
					return
				}
				require.InDelta(t, c.secondFaultAt, second.From, float64(2*sec), name)
				require.Greater(t, events.Load().Time, second.To, "%s: healed under load", name)
			})
		}
	}
}

func TestFaultListAffectsOneNodeAtATime(t *testing.T) {
	for nemesis, wantNodes := range map[string]int{"kill:leader,pause,restart,partition": 1, "kill:majority": 3, "partition/halves": 2} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster(t, 5)
			s := f.spec()
			s.Time, s.Rate, s.Nemesis = 50*time.Second, 5, strings.Split(nemesis, ",")
			s.Remote.Operator = f.writeHook("kill|stop|pause) touch down.$2;;\nstart|resume) rm -f down.$2;;")
			res, err := f.catalog().Run(t.Context(), s, experiment.Hooks{})
			require.NoError(t, err)
			faults := res.Recorded().Events.Strikes
			require.GreaterOrEqual(t, len(faults), 4)
			for i := range faults[:4] {
				require.Len(t, faults[i].Nodes, wantNodes, nemesis)
				require.True(t, i == 0 || faults[i].From > faults[i-1].To, "%s: fault %d overlaps", nemesis, i)
			}
		})
	}
}

func TestFirstFaultIsSkippedOnDegradedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		s := f.spec()
		s.Time, s.Rate, s.Nemesis, s.Remote.Operator = 20*time.Second, 5, []string{"kill"}, f.writeHook("")
		require.NoError(t, os.WriteFile(filepath.Join(f.dir, "behind.n2"), nil, 0o600))
		res, err := f.catalog().Run(t.Context(), s, experiment.Hooks{})
		require.NoError(t, err)
		require.Empty(t, f.hookCalls())
		require.Equal(t, judge.ExitUnknown, res.Summary.Exit, res.Why())
		require.Contains(t, res.Why(), "the kill fault had no effect")

		s.Nemesis, s.Remote.Operator, f.logs = nil, "", [partitions][]int64{}
		res, err = f.catalog().Run(t.Context(), s, experiment.Hooks{})
		require.NoError(t, err)
		require.Equal(t, judge.ExitPermitted, res.Summary.Exit, "no fault was requested: %s", res.Why())
	})
}
