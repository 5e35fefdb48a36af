package assaytest_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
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
			w.FS = encryptedFS{w.FS, syncTimeout}
			return start(ctx, w)
		}
		return s, nil
	}
	c.Targets = []*target.Target{&changed}
	return assaytest.With(c)
}

func TestDelayedSyncsExposeEarlyAcksOfEncryptedMessages(t *testing.T) {
	correct, impatient := withEncryptedDisks(time.Hour), withEncryptedDisks(20*time.Millisecond)
	for _, nodes := range []int{1, 3} {
		spec := experiment.Spec{Mode: "dledger", Nodes: nodes, Time: 2 * time.Second, Rate: 100, Clients: 20, Seed: 1}
		missed := assaytest.Run(t, spec, impatient).Summary
		require.Zero(t, missed.Acknowledgements.Measured)
		require.Equal(t, "--plan delayed-syncs", missed.Untested[0].Try)

		spec.Plan.Scenario = missed.Untested[0].Change.Scenario
		require.Positive(t, assaytest.Run(t, spec, impatient, assaytest.ExpectInvalid()).Summary.Acknowledgements.Early)
		passed := assaytest.Run(t, spec, correct)
		require.Contains(t, passed.Summary.Tested, judge.PromiseFsync)
		require.Empty(t, passed.Warnings)
	}
}
