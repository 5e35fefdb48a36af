package harness_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/log"
)

// withCapability adds one capability to a cluster.
type withCapability struct {
	harness.Cluster
	capability any
}

func (c withCapability) Parts() []any { return []any{c.capability, c.Cluster} }

type caveats []string

func (d caveats) Caveats() []string { return d }

func (caveats) BlockedOverlap() bool { return false }

func (caveats) UnusedDisks(context.Context, int64) ([]harness.NodeID, string, error) {
	return nil, "", nil
}

// failsAfter is an environment that fails after the given time.
type failsAfter time.Duration

func (d failsAfter) Watch(ctx context.Context) error {
	if !harness.Sleep(ctx, time.Duration(d)) {
		return ctx.Err()
	}
	return errors.New("the disks are gone")
}

// verdict checks the run's history with no exemptions.
func (r *runResult) verdict(t *testing.T) judge.Judgement {
	return judge.Judge(t.Context(), judge.Input{History: r.file, Rules: log.Judging, Promise: contract.Promise{Groups: 1}})
}

func TestCaveatMakesLossInconclusive(t *testing.T) {
	const caveat = "the disk cannot see sync(2)"
	for _, c := range []struct {
		faults  string
		caveats caveats
		want    int
	}{
		{"power", nil, judge.ExitInvalid},
		{"power", caveats{caveat}, judge.ExitUnknown},
		{"kill", caveats{caveat}, judge.ExitValid},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := run(t.Context(), t, withCapability{fakecluster.New(fakecluster.Options{}, 1), c.caveats}, c.faults, nil)
			require.NoError(t, r.err)
			j := r.verdict(t)
			require.Equal(t, c.want, j.Exit, "%v: %+v %v", c, j.Anomalies, j.Unknown)
			if c.want == judge.ExitUnknown {
				require.Contains(t, j.Unknown[0], "lost-write may or may not be allowed: "+caveat)
				require.Greater(t, len(j.Anomalies), 1, "anomalies caused by the loss are inconclusive too")
			}
		})
	}
}

// disksWithoutPtrace let no write overlap a sync.
type disksWithoutPtrace struct{ caveats }

func (disksWithoutPtrace) BlockedOverlap() bool { return true }

func TestBlockedOverlapIsNotedOnce(t *testing.T) {
	for want, disks := range []harness.DiskEmulator{caveats{}, disksWithoutPtrace{}} {
		synctest.Test(t, func(t *testing.T) {
			r := run(t.Context(), t, withCapability{fakecluster.New(fakecluster.Options{}, 1), disks}, "kill", nil)
			require.NoError(t, r.err)
			notes := 0
			for _, n := range histories.EventsOf(r.file).Notes {
				if n.Note == histories.NoteNoSyncOverlap {
					notes++
				}
			}
			require.Equal(t, want, notes)
		})
	}
}

func TestEnvironmentFailureEndsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakecluster.New(fakecluster.Options{}, 1)
		r := run(t.Context(), t, withCapability{c, failsAfter(12 * time.Second)}, "power", nil)
		require.EqualError(t, r.err, "the test environment failed: the disks are gone")
		require.Less(t, r.elapsed, 13*time.Second)
		require.Empty(t, c.Hurt())
		j := r.verdict(t)
		require.NotEmpty(t, j.Anomalies)
		require.Equal(t, judge.ExitError, j.Exit, "rechecking the history also reports the failure")
	})
	synctest.Test(t, func(t *testing.T) {
		r := run(t.Context(), t, withCapability{fakecluster.New(fakecluster.Options{}, 1), failsAfter(time.Hour)}, "kill", nil)
		require.NoError(t, r.err)
		require.Equal(t, judge.ExitValid, r.verdict(t).Exit)
	})
}

// deniesWrite is an environment whose node n1 reports a denied write from a given time on.
type deniesWrite struct {
	caveats
	at          time.Time
	unusedDisks []harness.NodeID
}

func (d deniesWrite) DeniedWrite() (harness.NodeID, string) {
	if time.Now().Before(d.at) {
		return "", ""
	}
	return "n1", "cache: Read-only file system"
}

func (d deniesWrite) UnusedDisks(context.Context, int64) ([]harness.NodeID, string, error) {
	return d.unusedDisks, "0 bytes written", nil
}

func TestDeniedWriteDecidesOnlyWhatItMayExplain(t *testing.T) {
	for name, c := range map[string]struct {
		faults      string // power loses messages
		after       time.Duration
		unusedDisks []harness.NodeID
		want        int
	}{
		"a correct server":       {faults: "kill", want: judge.ExitValid},
		"its data is elsewhere":  {faults: "kill", unusedDisks: []harness.NodeID{"n1"}, want: judge.ExitUnknown},
		"a later loss":           {faults: "power", want: judge.ExitUnknown},
		"a loss that is earlier": {faults: "power", after: 19 * time.Second, want: judge.ExitInvalid},
	} {
		synctest.Test(t, func(t *testing.T) {
			env := deniesWrite{at: time.Now().Add(c.after), unusedDisks: c.unusedDisks}
			r := run(t.Context(), t, withCapability{fakecluster.New(fakecluster.Options{}, 1), env}, c.faults, nil)
			require.NoError(t, r.err, name)
			note := histories.EventsOf(r.file).DeniedWrite()
			require.NotNil(t, note, name)
			require.LessOrEqual(t, note.Time-note.Age, int64(c.after), name)
			j := r.verdict(t)
			require.Equal(t, c.want, j.Exit, "%s: %+v %v", name, j.Anomalies, j.Unknown)
			if c.want == judge.ExitUnknown {
				require.Regexp(t, "n1 had tried to write .* writable.*: cache: Read-only", j.Unknown[0], name)
			}
		})
	}
}
