package harness

import (
	"context"
	"errors"
	"fmt"

	"github.com/assay-project/assay/histories"
)

// This file keeps the limits and failures of an environment from counting against the system.

// Doubter is an environment that may have destroyed more than its faults say.
type Doubter interface {
	// Doubts is called after Cluster.Stop. Each text says why a loss may be the environment's doing.
	// With one, lost messages make the verdict unknown, and not invalid.
	Doubts() []string
}

// Watcher is an environment that can tell when it has broken.
type Watcher interface {
	// Watch is called once, after Cluster.Start. It returns why the environment has broken. The run
	// then ends at once with that error. Otherwise it returns nil or the error of ctx, when ctx ends.
	Watch(ctx context.Context) error
}

// noteDoubts records the doubts of the environment.
func (r *run) noteDoubts() (err error) {
	defer Guard("collecting the cluster's caveats", &err)
	if d, ok := Can[Doubter](r.t.Cluster); ok {
		for _, why := range d.Doubts() {
			op := histories.NewNote(histories.NoteDoubt)
			op.Err = why
			err = errors.Join(err, r.note(op))
		}
	}
	return err
}

// watched calls do with a context that ends when the environment breaks. That is then the error,
// because other errors follow from it. A note keeps later judges from accusing the system.
func (r *run) watched(ctx context.Context, do func(context.Context) error) error {
	w, ok := Can[Watcher](r.t.Cluster)
	if !ok {
		return do(ctx)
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
	ended := make(chan error, 1)
	go func() {
		err := watch()
		if err != nil {
			cancel()
		}
		ended <- err
	}()
	err := do(ctx)
	cancel()
	broken := <-ended
	if broken == nil {
		return err
	}
	r.ex.Interrupted = false
	op := histories.NewNote(histories.NoteBroken)
	op.Err = broken.Error()
	return errors.Join(fmt.Errorf("the test environment failed: %w", broken), r.note(op))
}
