// The commands that run on a node's disk before it starts: target.Process.Format and Prepare.

package fleet

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/machine"
)

// firstFormatTimeout is generous, because no fault can block the format of a new cluster. The run's own
// start timeout usually ends first.
const firstFormatTimeout = 10 * time.Minute

// Preparation is a node's Format command if its disk is empty, and otherwise its Prepare command.
type Preparation struct {
	Node     harness.NodeID
	IsFormat bool
	IsFirst  bool // nothing has run on the node yet
}

// Await calls wait with the command's time limit. It returns target.ErrNotPrepared if the command fails
// or exceeds the limit, and the caller must then kill it. lastLines returns the end of its output.
func (p Preparation) Await(ctx context.Context, sys *target.System, wait func(context.Context) (machine.ExitStatus, error), lastLines func() string) error {
	name, limit := "the command that prepares its restart", cmp.Or(sys.StartTime, ListenTimeout)
	if p.IsFormat {
		name = "its format command"
	}
	if p.IsFirst {
		limit = max(limit, firstFormatTimeout)
	}
	waitCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	switch exit, err := wait(waitCtx); {
	case err != nil && waitCtx.Err() != nil && ctx.Err() == nil:
		return fmt.Errorf("node %s: %w: %s did not finish within %v: %s", p.Node, target.ErrNotPrepared, name, limit, lastLines())
	case err != nil:
		return fmt.Errorf("node %s: wait for %s: %w: %s", p.Node, name, err, lastLines())
	case exit != 0:
		return fmt.Errorf("node %s: %w: %s ended with %s: %s", p.Node, target.ErrNotPrepared, name, exit, lastLines())
	}
	return nil
}

// prepare runs a node's Format or Prepare command, if it has the one that its disk needs.
func (f *Processes) prepare(ctx context.Context, n *Member, spec machine.Spec) error {
	step := Preparation{Node: n.ID, IsFormat: !n.hasData.Load(), IsFirst: n.lastProcess.Load() == nil}
	spec.Args, spec.Settle = n.spec.Prepare, true
	cleanup := machine.OpKill
	if step.IsFormat {
		spec.Args, cleanup = n.spec.Format, machine.OpWipe
	}
	if spec.Args == nil {
		return nil
	}
	p, err := f.spawn(ctx, n, spec)
	if err != nil {
		return err
	}
	wait := func(ctx context.Context) (machine.ExitStatus, error) {
		if err := p.Await(ctx); err != nil {
			return 0, err
		}
		return p.Exit, nil
	}
	if err := step.Await(ctx, f.sys, wait, p.Log.LastLines); err != nil {
		_, _ = f.Strike(context.WithoutCancel(ctx), n, machine.Request{Op: cleanup}) // err is more informative
		return err
	}
	n.hasData.Store(true)
	return nil
}

// IsEmpty implements target.Place.IsEmpty.
func (f *Processes) IsEmpty(id harness.NodeID) bool {
	n, err := Find(f.Members, id)
	return err != nil || !n.hasData.Load()
}
