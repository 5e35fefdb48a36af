package harness

// This file keeps a bug in a user's client from deciding the verdict about the server.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/histories"
)

// UserClient is a target whose requests and admin calls run the user's code.
type UserClient interface {
	// Panicked returns a context that is canceled when any call panics. Its cause describes the panic.
	Panicked() context.Context
	// HungCalls names the methods of the calls that have not returned, although their sockets were closed.
	HungCalls() []string
	// Rejections returns when each node first rejected a write that another then acknowledged. Without
	// Groups, only that shows that followers do not forward writes.
	Rejections() map[NodeID]time.Time
}

// withClientWatch returns a context that is canceled as soon as the user's client panics.
func (r *run) withClientWatch(ctx context.Context) (_ context.Context, release func()) {
	client, ok := Can[UserClient](r.test.Cluster)
	if !ok {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(client.Panicked(), cancel)
	return ctx, func() { stop(); cancel() }
}

// checkUserClient records the client's failures. It returns runErr or, after a panic, the panic alone,
// because any other error is a consequence.
func (r *run) checkUserClient(runErr error) error {
	client, ok := Can[UserClient](r.test.Cluster)
	if !ok {
		return runErr
	}
	if panicErr := context.Cause(client.Panicked()); panicErr != nil {
		r.result.Interrupted = false
		note := histories.NewNote(histories.NoteBroken)
		note.Err, _, _ = strings.Cut(panicErr.Error(), "\n")
		return errors.Join(panicErr, r.recordNote(note))
	}
	rejections := client.Rejections()
	for _, node := range slices.Sorted(maps.Keys(rejections)) {
		note := histories.NewNote(histories.NoteRejectedWrite, string(node))
		note.Event = &histories.Event{Age: int64(time.Since(rejections[node]))}
		runErr = errors.Join(runErr, r.recordNote(note))
	}
	if hung := client.HungCalls(); len(hung) > 0 {
		note := histories.NewNote(histories.NoteHungCall)
		note.Err = "the client's " + strings.Join(hung, " and ") + " did not return after assay had closed its sockets"
		return errors.Join(runErr, r.recordNote(note))
	}
	return runErr
}
