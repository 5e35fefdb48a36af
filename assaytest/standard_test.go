package assaytest_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/availability"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

func TestStandardTestLeavesNoPromiseUntested(t *testing.T) {
	for mode, c := range map[string]struct {
		options  map[string]string
		promises int
	}{
		"dledger":      {nil, 6},
		"isr":          {map[string]string{"preset": "vendor", "min.insync.replicas": "2"}, 3},
		"master-slave": {map[string]string{"replication": "sync", "flush": "leader"}, 6},
	} {
		t.Run(mode, func(t *testing.T) {
			// The disks are encrypted, so that only a fault can test a promise.
			res := assaytest.Run(t, experiment.Spec{Mode: mode, Options: c.options, Time: time.Second, Seed: 1}, withEncryptedDisks(time.Hour))
			require.Equal(t, "standard", res.Summary.Nemesis)
			require.Empty(t, res.Summary.Untested)
			require.Len(t, res.Summary.Tested, c.promises)
			require.Greater(t, res.Recorded().Strikes[0].From, int64(3*time.Second), "it begins without faults")
		})
	}
}

// ignoredSyncErrorFS reports every sync as a success.
type ignoredSyncErrorFS struct{ target.FS }

func (fs ignoredSyncErrorFS) Open(name string, create bool) (target.File, error) {
	f, err := fs.FS.Open(name, create)
	return ignoredSyncErrorFile{f}, err
}

type ignoredSyncErrorFile struct{ target.File }

func (f ignoredSyncErrorFile) Sync() error {
	_ = f.File.Sync()
	return nil
}

func TestStandardTestFindsAnIgnoredSyncError(t *testing.T) {
	ignores := assaytest.With(catalogWithDisks(func(fs target.FS) target.FS { return ignoredSyncErrorFS{fs} }))
	spec := experiment.Spec{Mode: "dledger", Nodes: 1, Seed: 1}
	assaytest.Run(t, spec, ignores, assaytest.ExpectInvalid())

	spec.Waive = []string{"failed-sync"}
	s := assaytest.Run(t, spec, ignores).Summary
	require.Equal(t, []judge.Untested{{Promise: judge.PromiseFailedSync, Waived: true}}, s.Untested)
}

func TestClosingCrashFollowsOnlyNamedFaults(t *testing.T) {
	neverSyncs := assaytest.With(catalogWithDisks(func(fs target.FS) target.FS { return encryptedFS{wrongSyncFS{fs}, time.Hour} }))
	spec := experiment.Spec{Mode: "dledger", Nemesis: []string{"pause:follower"}, Time: 10 * time.Second, Rate: 40, Seed: 1}
	named := assaytest.Run(t, spec, neverSyncs, assaytest.ExpectInvalid()).Recorded()
	last := named.Strikes[len(named.Strikes)-1]
	require.Equal(t, nemesis.ClosingCrash, last.Scenario)
	require.Equal(t, histories.HarmUnsynced, last.Harm)
	require.Greater(t, last.Inject, named.LoadOver)

	plan := harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "pause:follower", At: time.Second, For: time.Second}}}
	spec.Nemesis, spec.Plan.Plan = nil, &plan
	require.Len(t, assaytest.Run(t, spec, neverSyncs).Summary.Faults, 1)
}

func TestClosingCrashStaysWithinTheGuarantee(t *testing.T) {
	spec := experiment.Spec{Mode: "isr", Nemesis: []string{"slow:follower"}, Time: 10 * time.Second, Rate: 100, Seed: 1}
	spec.Options = map[string]string{"preset": "vendor", "topics": "1", "partitions": "1"}
	spec.Gate.MaxUnavailable = 5 * time.Second // the crash is not a part of the load
	faults := assaytest.Run(t, spec).Recorded().Strikes
	require.Equal(t, "kill", faults[len(faults)-1].Name, "without a sync, a power loss may lose messages")
}

func TestDeposedLeaderIsAskedForItsSuccessorsWrite(t *testing.T) {
	spec := experiment.Spec{Mode: "dledger", Nemesis: []string{"pause:leader"}, Time: 10 * time.Second, Rate: 20, Clients: 1, Seed: 1}
	res := assaytest.Run(t, spec)
	require.Contains(t, res.Summary.Tested, judge.PromiseFreshReads, "although the only client of the load is blocked")
	require.Equal(t, checker.Linearizable, res.Summary.Linearizability.Result)
	paused := res.Recorded().Strikes[0]
	require.True(t, slices.ContainsFunc(res.History, func(op histories.Op) bool {
		return op.F == histories.Poll && op.Type == histories.Invoke && op.Node == paused.Nodes[0] && op.Time < paused.To
	}))
}

// The writes and reads that precede the closing crash say nothing about the recovery from it.
func TestOutageAfterTheClosingCrashIsAStall(t *testing.T) {
	spec := experiment.Spec{Mode: "dledger", Nemesis: []string{"pause:follower"}, Time: 10 * time.Second, Rate: 40, Seed: 1}
	res := assaytest.Run(t, spec)
	run := res.Recorded()
	require.Greater(t, run.FaultsOver, run.LoadOver)
	h := slices.Clone(res.History)
	for i := run.FaultsOver; i < int64(len(h)); i++ {
		if op := &h[i]; op.F == histories.Send && op.Type == histories.OK {
			op.Type, op.Err = histories.Fail, "forged"
		}
	}
	found := availability.New(availability.Config{Budget: 10 * time.Second}).Check(t.Context(), h).Anomalies
	require.NotEmpty(t, found)
	require.Equal(t, checker.Stall, found[0].Class)
}
