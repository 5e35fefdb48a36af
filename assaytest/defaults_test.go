package assaytest_test

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/testing/trials"
)

// forEachMode runs a subtest for each way in which the reference broker replicates.
func forEachMode(t *testing.T, test func(t *testing.T, spec experiment.Spec)) {
	t.Helper()
	for name, spec := range map[string]experiment.Spec{
		"master-slave": {Mode: "master-slave"},
		"controller":   {Mode: "master-slave", Options: map[string]string{"failover": "controller"}},
		"dledger":      {Mode: "dledger"},
		"isr":          {Mode: "isr"},
	} {
		t.Run(name, func(t *testing.T) { test(t, spec) })
	}
}

func TestBrokerDefaultsPassTheStandardTest(t *testing.T) {
	forEachMode(t, func(t *testing.T, spec experiment.Spec) {
		spec.Seed, spec.Time = 1, time.Second
		tested := assaytest.Run(t, spec).Summary.Tested
		require.Subset(t, tested, []judge.Promise{judge.PromiseFsync, judge.PromiseReplication, judge.PromiseCrash})
	})
}

// ASSAY_SEEDS=100 gives the size that the defaults must pass.
func TestBrokerDefaultsLoseNothing(t *testing.T) {
	forEachMode(t, func(t *testing.T, spec experiment.Spec) {
		spec.Nemesis = []string{"kill", "partition", "power", "power:all", "wipe:follower"}
		spec.Rate = trials.Size(20, 200)
		for seed := range trials.Seeds(2) {
			spec.Seed = uint64(seed + 1)
			require.Empty(t, assaytest.Run(t, spec).Summary.Anomalies)
		}
	})
}

func TestVendorPresetLosesMessagesWhenAllNodesLosePower(t *testing.T) {
	forEachMode(t, func(t *testing.T, spec experiment.Spec) {
		options := map[string]string{"preset": "vendor"}
		maps.Copy(options, spec.Options)
		spec.Options, spec.Nemesis, spec.Time, spec.Interval = options, []string{"power:all"}, 6*time.Second, 5*time.Second
		for seed := range uint64(20) { // DLedger flushes every 10 ms, so few seeds lose a message
			spec.Seed = seed + 1
			for _, a := range assaytest.Run(t, spec, assaytest.AllowPermitted()).Summary.Anomalies {
				if a.Class == checker.LostWrite {
					return
				}
			}
		}
		t.Error("no seed lost a message")
	})
}
