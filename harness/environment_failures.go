package harness

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/histories"
)

// This file keeps the limitations and failures of the test environment from being blamed on the
// system under test.

// DiskEmulator is an environment that emulates the disks of real processes. It reports where its
// faults may have destroyed more or less data than intended.
type DiskEmulator interface {
	// Caveats is called after Cluster.Stop. Each caveat explains how the environment itself may
	// have caused data loss. If there is any, lost messages make the verdict unknown instead of
	// invalid.
	Caveats() []string
	// BlockedOverlap is called after Cluster.Stop. It reports whether a slow sync blocked the writes to
	// its file, because the environment may not use ptrace.
	BlockedOverlap() bool
	// UnusedDisks detects a system that stores its data outside the emulated disks. ops is the
	// number of successful operations. If their data may not be on the disks, it returns the nodes
	// that should store it, and the evidence. Otherwise it returns no nodes.
	UnusedDisks(ctx context.Context, ops int64) (nodes []NodeID, evidence string, err error)
}

// Watcher is an environment that detects its own failure.
type Watcher interface {
	// Watch is called once, after Cluster.Start. It blocks until the environment fails and returns
	// the cause, which immediately ends the run. If ctx ends first, it returns nil or the context's
	// error.
	Watch(ctx context.Context) error
}

// Confiner is an environment in which the host's files are read-only for the nodes.
type Confiner interface {
	// DeniedWrite returns a node that has reported a failed write to such a file, and the report. It
	// returns "" for both if there is none yet. Calls are sequential, and follow Cluster.Start.
	DeniedWrite() (n NodeID, report string)
}

// watchDeniedWrites records the first denied write, until stop is called. The run continues, because
// the server may not need the file.
func (r *run) watchDeniedWrites() (stop func() error) {
	c, ok := Can[Confiner](r.test.Cluster)
	if !ok {
		return func() error { return nil }
	}
	return inBackground("looking for denied writes", func(stopped <-chan struct{}) error { return r.recordDeniedWrite(c, stopped) })
}

// inBackground starts watch in a goroutine. stop closes its channel, and returns its error or panic.
func inBackground(activity string, watch func(stopped <-chan struct{}) error) (stop func() error) {
	stopped, result := make(chan struct{}), make(chan error, 1)
	guarded := func() (err error) {
		defer Guard(activity, &err)
		return watch(stopped)
	}
	go func() { result <- guarded() }()
	return func() error { close(stopped); return <-result }
}

func (r *run) recordDeniedWrite(c Confiner, stopped <-chan struct{}) error {
	const pollInterval = 100 * time.Millisecond
	var noneUntil int64
	for isLast := false; ; {
		polledAt := r.test.Recorder.Now()
		if n, report := c.DeniedWrite(); n != "" {
			op := histories.NewNote(histories.NoteDeniedWrite, string(n))
			op.Err, op.Event = report, &histories.Event{Age: r.test.Recorder.Now() - noneUntil}
			return r.recordNote(op)
		}
		if isLast {
			return nil
		}
		noneUntil = polledAt
		select {
		case <-stopped:
			isLast = true
		case <-time.After(pollInterval):
		}
	}
}

// recordCaveats records the environment's caveats in the history.
func (r *run) recordCaveats() (err error) {
	defer Guard("collecting the cluster's caveats", &err)
	if d, ok := Can[DiskEmulator](r.test.Cluster); ok {
		for _, caveat := range d.Caveats() {
			op := histories.NewNote(histories.NoteDoubt)
			op.Err = caveat
			err = errors.Join(err, r.recordNote(op))
		}
		if d.BlockedOverlap() {
			err = errors.Join(err, r.recordNote(histories.NewNote(histories.NoteNoSyncOverlap)))
		}
	}
	return err
}

// withEnvironmentWatch calls fn with a context that is canceled if the environment fails. In that
// case it returns the environment's error, since any other error is a consequence. It also records
// the failure in the history, so that checkers do not blame the system under test.
func (r *run) withEnvironmentWatch(ctx context.Context, fn func(context.Context) error) error {
	w, ok := Can[Watcher](r.test.Cluster)
	if !ok {
		return fn(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := func() (err error) {
		defer Guard("watching the environment", &err)
		if err = w.Watch(ctx); ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx))) {
			return nil
		}
		return err
	}
	watchResult := make(chan error, 1)
	go func() {
		err := watch()
		if err != nil {
			cancel()
		}
		watchResult <- err
	}()
	err := fn(ctx)
	cancel()
	envErr := <-watchResult
	if envErr == nil {
		return err
	}
	r.result.Interrupted = false
	op := histories.NewNote(histories.NoteBroken)
	op.Err = envErr.Error()
	return errors.Join(fmt.Errorf("the test environment failed: %w", envErr), r.recordNote(op))
}
