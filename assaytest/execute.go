package assaytest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/assay-project/assay/experiment"
)

// outcome is how an experiment ended.
type outcome struct {
	res     *experiment.Result // nil if there is no verdict
	err     error
	stopped error // why the run was stopped early; nil if it was not
	script  scriptResult
}

// withHistory sets the result's History, which a check holds only in packed form.
func (out outcome) withHistory() outcome {
	if out.res != nil {
		for op := range out.res.Recorded().Ops() {
			out.res.History = append(out.res.History, *op)
		}
	}
	return out
}

// execute runs the experiment as `assay run` does, except that a simulation stays in this process.
func execute(ctx context.Context, t *testing.T, o *options, spec experiment.Spec) (out outcome) {
	spec.ClosingCrash = spec.ClosingCrash || o.requireTested && o.script == nil
	// Probing an environment may build the program of the nodes.
	resolveCtx, cancel := stopBeforeDeadline(ctx, t, false)
	r, err := o.catalog.Resolve(resolveCtx, spec)
	stopped := context.Cause(resolveCtx)
	cancel()
	if stopped != nil || err != nil {
		return outcome{err: err, stopped: stopped}
	}
	ctx, cancel = stopBeforeDeadline(ctx, t, r.IsVirtual())
	defer cancel()
	script := newScriptRun(t, o.script, &r.Spec)
	hooks := script.hooks(r.Seed)
	hooks.KeepValid = true // the test may fail anyway; Run removes what it does not need
	hooks.Bubble = func(record func(context.Context)) {
		defer script.recoverDeadlock()
		synctest.Test(t, func(t *testing.T) { record(followInBubble(t.Context(), ctx)) })
	}
	out.res, out.err = r.Run(ctx, hooks)
	out.script = script.result
	if out.res == nil || out.res.Summary.Interrupted {
		out.stopped = context.Cause(ctx)
	}
	return out
}

// followInBubble returns a child of inside, the context of a synctest bubble, that also ends when
// outside does. It polls, because virtual time stops while a goroutine waits for an outside channel.
func followInBubble(inside, outside context.Context) context.Context {
	const pollInterval = 100 * time.Millisecond
	ctx, cancel := context.WithCancel(inside)
	go func() {
		defer cancel()
		for ctx.Err() == nil && outside.Err() == nil {
			select {
			case <-ctx.Done():
			case <-time.After(pollInterval):
			}
		}
	}()
	return ctx
}
