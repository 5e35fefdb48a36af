package assaytest_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// The disks are encrypted, so that only a fault can test a promise.
func TestFaultsTestOnlyWhatTheyPutAtRisk(t *testing.T) {
	for fault, want := range map[string][]judge.Promise{
		"kill:follower":            nil,
		"restart:leader":           nil,
		"slowdisk:leader":          nil,
		"partition:follower/alone": nil,
		"wipe:all":                 nil, // the guarantee allows the loss
		"kill:all":                 {judge.PromiseCrash},
		"power:leader":             {judge.PromiseCrash},
		"power:all":                {judge.PromiseFsync, judge.PromiseCrash},
		"slowdisk:all":             nil,
		"fsync:all":                nil, // only a power loss shows what a failed sync has dropped
		"wipe:leader":              {judge.PromiseReplication, judge.PromiseCrash},
		"partition:leader/alone":   {judge.PromiseReplication, judge.PromiseFreshReads},
	} {
		t.Run(fault, func(t *testing.T) {
			plan := harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: fault, At: time.Second, For: 5 * time.Second}}}
			spec := experiment.Spec{
				Mode: "dledger", Plan: experiment.PlanFile{Plan: &plan}, Time: 9 * time.Second, Rate: 20, Clients: 20, Seed: 1,
			}
			s := assaytest.Run(t, spec, withEncryptedDisks(time.Hour), assaytest.AllowPermitted()).Summary
			require.Equal(t, want, s.Tested)
			require.Len(t, s.Untested, 6-len(want))
		})
	}
}

func TestMeasuredCopiesDoNotShowThatMessagesSurvive(t *testing.T) {
	for promise, spec := range map[judge.Promise]experiment.Spec{
		judge.PromiseFsync: {Mode: "dledger"},
		judge.PromiseWrite: {Mode: "isr", Options: map[string]string{"preset": "vendor", "min.insync.replicas": "2"}},
	} {
		spec.Nemesis, spec.Time, spec.Rate, spec.Seed = []string{"none"}, 2*time.Second, 20, 1
		s := assaytest.Run(t, spec).Summary
		require.Equal(t, s.Acknowledgements.Total, s.Acknowledgements.Measured)
		require.Equal(t, []judge.Promise{judge.PromiseReplication}, s.Tested)
		require.Equal(t, promise, s.Untested[0].Promise)
		require.Equal(t, "--nemesis standard", s.Untested[0].Try)
	}
}

func untestedPromises(s *judge.Summary) (all []judge.Promise) {
	for _, u := range s.Untested {
		all = append(all, u.Promise)
	}
	return all
}

// It forbids every loss, but states no copies that an acknowledgement could be held against.
func TestGuaranteeWithoutExemptionsPromisesFsyncAndReplication(t *testing.T) {
	c := catalogWithDisks(func(fs target.FS) target.FS { return fs })
	c.Targets[0].Promise = func(target.Config) (contract.Promise, error) { return contract.Promise{}, nil }
	spec := experiment.Spec{Options: map[string]string{"replication": "async", "flush": "async"}, Time: 2 * time.Second, Seed: 1}
	spec.Nemesis = []string{"none"}
	s := assaytest.Run(t, spec, assaytest.With(c)).Summary
	require.Equal(t, []judge.Promise{
		judge.PromiseFsync, judge.PromiseGroupCommit, judge.PromiseFailedSync, judge.PromiseReplication, judge.PromiseCrash,
	}, untestedPromises(&s))
}

func TestOnlyAPowerLossTestsCommits(t *testing.T) {
	for _, workload := range []string{"group", "txn"} {
		for fault, testsCommits := range map[string]bool{"kill:all": false, "power:all": true} {
			var plan harness.Plan
			for i := 1; i <= 3; i++ { // one of them follows a commit closely enough
				plan.Strikes = append(plan.Strikes, harness.Strike{ID: i, Fault: fault, At: time.Duration(i) * 8 * time.Second, For: time.Second})
			}
			s := assaytest.Run(t, experiment.Spec{
				Mode: "dledger", Workload: workload, Plan: experiment.PlanFile{Plan: &plan}, Time: 28 * time.Second, Rate: 20, Seed: 1,
			}).Summary
			require.Contains(t, s.Tested, judge.PromiseReplication, workload)
			require.Equal(t, testsCommits, slices.Contains(s.Tested, judge.PromiseCommits), "%s, %s", workload, fault)
		}
	}
}
