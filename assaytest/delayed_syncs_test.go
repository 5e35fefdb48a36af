package assaytest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// encryptedFS hides the messages from the disk. Its files report a sync as complete after syncTimeout.
type encryptedFS struct {
	target.FS
	syncTimeout time.Duration
}

func (fs encryptedFS) Open(name string, create bool) (target.File, error) {
	f, err := fs.FS.Open(name, create)
	return encryptedFile{f, fs.syncTimeout}, err
}

type encryptedFile struct {
	target.File
	syncTimeout time.Duration
}

// negate is its own inverse, and keeps the zeros of a hole.
func negate(p []byte) []byte {
	for i := range p {
		p[i] = -p[i]
	}
	return p
}

func (f encryptedFile) WriteAt(p []byte, off int64) (int, error) {
	return f.File.WriteAt(negate(slices.Clone(p)), off)
}

func (f encryptedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	negate(p[:n])
	return n, err
}

func (f encryptedFile) Sync() error {
	done := make(chan error, 1)
	go func() { done <- f.File.Sync() }()
	select {
	case err := <-done:
		return err
	case <-time.After(f.syncTimeout):
		return nil
	}
}

// withEncryptedDisks runs the reference broker on an encryptedFS.
func withEncryptedDisks(syncTimeout time.Duration) assaytest.Option {
	return assaytest.With(catalogWithDisks(func(fs target.FS) target.FS { return encryptedFS{fs, syncTimeout} }))
}

// catalogWithDisks returns a catalog whose only target is the reference broker, with wrapped disks.
func catalogWithDisks(wrap func(target.FS) target.FS) experiment.Catalog {
	c := experiment.Standard()
	original := c.Targets[0]
	changed := *original
	changed.New = func(cfg target.Config, at target.Place) (*target.System, error) {
		s, err := original.New(cfg, at)
		if err != nil {
			return nil, err
		}
		start := s.Sim.Start
		s.Sim.Start = func(ctx context.Context, w target.World) (target.Node, error) {
			w.FS = wrap(w.FS)
			return start(ctx, w)
		}
		return s, nil
	}
	c.Targets = []*target.Target{&changed}
	return c
}

// wrongSyncFS syncs another file in place of each one that is open.
type wrongSyncFS struct{ target.FS }

func (fs wrongSyncFS) Open(name string, create bool) (target.File, error) {
	f, err := fs.FS.Open(name, create)
	return wrongSyncFile{f, fs.FS}, err
}

type wrongSyncFile struct {
	target.File
	fs target.FS
}

func (f wrongSyncFile) Sync() error {
	other, err := f.fs.Open("other", true)
	if err != nil {
		return err
	}
	_, err = other.WriteAt([]byte{1}, 0)
	return errors.Join(err, other.Sync(), other.Close())
}

func (f wrongSyncFile) Close() error { return errors.Join(f.File.Sync(), f.File.Close()) }

func TestDelayedSyncsOfTheWrongFileTestNothing(t *testing.T) {
	wrong := assaytest.With(catalogWithDisks(func(fs target.FS) target.FS { return encryptedFS{wrongSyncFS{fs}, time.Hour} }))
	for _, scenario := range []string{"", "delayed-syncs"} {
		spec := experiment.Spec{Mode: "dledger", Time: 6 * time.Second, Rate: 50, Clients: 20, Seed: 1}
		spec.Nemesis, spec.Plan.Scenario = []string{"none"}, scenario
		fsync := assaytest.Run(t, spec, wrong).Summary.Untested[0]
		require.Equal(t, judge.PromiseFsync, fsync.Promise, scenario)
	}
}

func TestDelayedSyncsExposeEarlyAcksOfEncryptedMessages(t *testing.T) {
	correct, impatient := withEncryptedDisks(time.Hour), withEncryptedDisks(20*time.Millisecond)
	for _, nodes := range []int{1, 3} {
		spec := experiment.Spec{Mode: "dledger", Nodes: nodes, Time: 2 * time.Second, Rate: 100, Clients: 20, Seed: 1}
		spec.Nemesis = []string{"none"}
		missed := assaytest.Run(t, spec, impatient).Summary
		require.Zero(t, missed.Acknowledgements.Measured)

		spec.Plan.Scenario, spec.Time = "delayed-syncs", 17*time.Second
		require.Positive(t, assaytest.Run(t, spec, impatient, assaytest.ExpectInvalid()).Summary.Acknowledgements.Early)
		passed := assaytest.Run(t, spec, correct)
		require.NotContains(t, passed.Summary.Tested, judge.PromiseFsync)
		require.Empty(t, passed.Warnings)
	}
}

func TestControlAndDelayedSyncsHaveQuietPeriods(t *testing.T) {
	for name, spec := range map[string]experiment.Spec{
		"control":       {Nemesis: []string{"swarm/control"}, Time: 3 * time.Second},
		"delayed-syncs": {Plan: experiment.PlanFile{Scenario: "delayed-syncs"}, Time: 7 * time.Second},
	} {
		spec.Mode, spec.Nodes, spec.Rate, spec.Clients, spec.Seed = "dledger", 1, 400, 20, 1
		spec.Options = map[string]string{"deaths": "0"} // a client that reconnects may start its op in the next period
		res := assaytest.Run(t, spec)
		run := res.Recorded()
		var (
			inFlight            int
			invoked, overlapped [2]int // by the parity of the second
		)
		for _, op := range res.History[:run.LoadOver] {
			switch {
			case op.Process < 0: // the nemesis
			case op.Type != histories.Invoke:
				inFlight--
			default:
				// LoadFrom is only near the start of the load, so requests at the edge of a second do not count.
				since := time.Duration(op.Time - run.LoadFrom)
				if (since%time.Second - time.Second/2).Abs() < 450*time.Millisecond {
					invoked[since/time.Second%2]++
					overlapped[since/time.Second%2] += min(inFlight, 1)
				}
				inFlight++
			}
		}
		require.Positive(t, overlapped[0], name)
		require.Greater(t, invoked[1], 10, name)
		require.Zero(t, overlapped[1], name)
	}
}
