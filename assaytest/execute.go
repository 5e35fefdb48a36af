package assaytest

import (
	"context"
	"slices"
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

// execute runs the experiment in a synctest bubble if its environment uses virtual time, and
// otherwise in real time.
func execute(ctx context.Context, t *testing.T, o *options, spec experiment.Spec) (out outcome) {
	c := o.catalog
	fitted, stopped, err := fit(ctx, t, c, spec)
	if stopped != nil || err != nil {
		return outcome{err: err, stopped: stopped}
	}
	virtual := c.IsVirtual(fitted.Env)
	ctx, cancel := stopBeforeDeadline(ctx, t, virtual)
	defer cancel()
	script := newScriptRun(t, o.script, &fitted)
	hooks := script.hooks(spec.Seed)
	if virtual {
		out.res, out.err = c.RunWithin(spec, hooks, func(record func(context.Context)) {
			defer script.recoverDeadlock()
			synctest.Test(t, func(t *testing.T) { record(followInBubble(t.Context(), ctx)) })
		})
	} else {
		defer reapContainersOnCrash(&fitted)()
		out.res, out.err = c.Run(ctx, spec, hooks)
	}
	out.script = script.result
	if out.res == nil || out.res.Summary.Interrupted {
		out.stopped = context.Cause(ctx)
	}
	return out
}

// fit adapts a spec to its target, since a real system does not run in the default environment.
// Probing the other environments may build the node program. Catalog.Fit takes no context, so the
// probes are given this one, which announces the build and ends it before the test's deadline.
func fit(ctx context.Context, t *testing.T, c experiment.Catalog, spec experiment.Spec) (_ experiment.Spec, stopped, err error) {
	ctx, cancel := stopBeforeDeadline(ctx, t, false)
	defer cancel()
	c.Environments = slices.Clone(c.Environments)
	for i := range c.Environments {
		if available := c.Environments[i].Available; available != nil {
			c.Environments[i].Available = func(context.Context) error { return available(ctx) }
		}
	}
	spec, err = c.Fit(spec)
	return spec, context.Cause(ctx), err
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
