package harness_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// A restart could end an outage, and hide it from the checkers.
func TestClosingCrashNeedsAClusterThatHasRecovered(t *testing.T) {
	var loadEnd time.Time
	for name, c := range map[string]struct {
		options fakecluster.Options
		crashes int
	}{
		"healthy": {crashes: 1},
		"a follower lags": {options: fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			s.CaughtUp = s.CaughtUp && s.Node != "n3"
			return s
		}}},
		"a partition rejects writes": {options: fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
			if late := time.Since(loadEnd); op.F == histories.Send && op.Part == 1 && late >= 0 {
				assert.Less(t, late, 45*time.Second, "the probes had a second round")
				return op, errors.New("no response")
			}
			return op, err
		}}},
		"old offsets are unreadable": {options: fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
			if op.F == histories.Poll && op.From == 0 && !time.Now().Before(loadEnd) {
				return op, errors.New("corrupt index")
			}
			return op, err
		}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			loadEnd = time.Now().Add(20 * time.Second)
			plan := harness.Plan{Closing: []harness.Strike{{ID: 1, Episode: 1, Fault: "kill:all", At: time.Second, For: time.Second}}}
			closing, err := builtinFaults(t).NewClosing(plan, nemesis.Servers{})
			require.NoError(t, err)
			r := run(t.Context(), t, fakecluster.New(c.options, 3), "none", func(test *harness.Test) { test.Closing = closing })
			require.NoError(t, r.err, name)
			require.Len(t, r.injections(), c.crashes, name)
			require.Less(t, r.elapsed, 20*time.Second+2*harness.DefaultRecovery, "%s: the recovery is awaited only once", name)
		})
	}
}
