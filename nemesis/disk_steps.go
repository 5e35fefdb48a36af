package nemesis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// This file implements the faults that crash a node at a step of its disk protocol, such as
// "kill@rename=snapshot.tmp". The disk stops there, so the crash leaves the same files however late it comes.

// isDiskStep reports whether the text after a fault's @ is a disk step instead of a node event.
func isDiskStep(trigger string) bool { return strings.Contains(trigger, "=") }

// parseDiskStep sets the disk step of a fault whose role is already parsed.
func (s *Spec) parseDiskStep(k *Kind, text string) error {
	step, err := disktrace.ParseStep(text)
	switch {
	case !k.crashes:
		return fmt.Errorf("fault %q: only kill and power can wait for a disk step", s.Text)
	case err != nil:
		return fmt.Errorf("fault %q: %w", s.Text, err)
	case !slices.Contains([]string{RoleOne, RoleAll, RoleEverything}, s.Role):
		return fmt.Errorf("fault %q: the disk step selects the node, so the role can only be %s or %s", s.Text, RoleAll, RoleEverything)
	case step.Op.IsTear() && k.Harm != histories.HarmUnsynced:
		return fmt.Errorf("fault %q: only a power loss tears a write (want power@%s)", s.Text, text)
	}
	s.diskStep = step.String()
	return nil
}

// checkDiskStep returns an error if a fault waits for a disk step, and the cluster cannot stop there.
func checkDiskStep(c harness.Cluster, s Spec) error {
	if s.diskStep == "" {
		return nil
	}
	return requireCapability[harness.DiskStopper](c, s, "crash a node at a disk step")
}

// diskWatch is the state of an injection that waits for a disk step.
type diskWatch struct {
	watched     []harness.NodeID
	resumes     []harness.Undo
	stopReports func()              // ends reportWrites; may be nil
	diskStop    *histories.DiskStop // of the first node that reached the step
}

// watchDisks makes the disks stop at the injection's step, if it has one, until resumeDisks is called.
func (inj *injection) watchDisks(ctx context.Context) error {
	stopper, ok := harness.Can[harness.DiskStopper](inj.stage.Cluster)
	if inj.spec.diskStep == "" || !ok {
		return nil
	}
	switch inj.watched = inj.planned.Nodes; {
	case len(inj.watched) > 0:
	case inj.spec.Role == RoleEverything:
		inj.watched = inj.stage.Cluster.Nodes()
	default:
		inj.watched = distinct(slices.Concat(harness.GroupsOf(inj.stage.Cluster)...))
	}
	if !inj.nemesis.nodes.beginDiskWatch(inj.watched) {
		inj.watched = nil
		return fmt.Errorf("%w: another fault is waiting for a disk step", harness.ErrNotNow)
	}
	for _, n := range inj.watched {
		resume, err := stopper.StopDiskAt(ctx, n, inj.spec.diskStep)
		if resume != nil {
			inj.resumes = append(inj.resumes, resume)
		}
		if err != nil {
			return fmt.Errorf("watch the disk of %s: %w", n, err)
		}
	}
	inj.stopReports = inj.reportWrites(ctx, inj.watched)
	return nil
}

// resumeDisks undoes watchDisks. It may be called again.
func (inj *injection) resumeDisks(ctx context.Context) (err error) {
	if inj.stopReports != nil {
		inj.stopReports()
	}
	for _, resume := range inj.resumes {
		_, resumeErr := resume(context.WithoutCancel(ctx))
		err = errors.Join(err, resumeErr)
	}
	inj.nemesis.nodes.endDiskWatch(inj.watched)
	inj.watched, inj.resumes = nil, nil
	if ctx.Err() != nil { // the cluster may have been stopped
		return nil
	}
	return err
}

// nodesAtDiskStep returns the nodes to crash, once a watched disk has stopped.
func (inj *injection) nodesAtDiskStep(ctx context.Context) (nodes []harness.NodeID, err error) {
	running := slices.DeleteFunc(slices.Clone(inj.watched), inj.nemesis.nodes.Down)
	if inj.diskStop, err = findDiskStop(ctx, inj.stage.Cluster, running); err != nil {
		return nil, err
	}
	if inj.diskStop == nil {
		return nil, fmt.Errorf("%w: no node reached the disk step %s", harness.ErrNotNow, inj.spec.diskStep)
	}
	inj.triggerNode = harness.NodeID(inj.diskStop.Node)
	if inj.spec.Role == RoleOne && len(inj.planned.Nodes) == 0 {
		inj.diskStop.Others = nil // they resume
		return []harness.NodeID{inj.triggerNode}, nil
	}
	return running, nil
}

// findDiskStop returns where the disks of some of the nodes have stopped, or nil.
func findDiskStop(ctx context.Context, c harness.Cluster, nodes []harness.NodeID) (first *histories.DiskStop, _ error) {
	stopper, ok := harness.Can[harness.DiskStopper](c)
	if !ok {
		return nil, nil
	}
	for _, n := range nodes {
		switch stop, err := stopper.DiskStop(ctx, n); {
		case err != nil:
			return nil, err
		case first == nil:
			first = stop
		case stop != nil && stop.After == first.After:
			first.Others = append(first.Others, stop.Node)
			if stop.Before != first.Before {
				first.Before = ""
			}
		}
	}
	return first, nil
}

// hasStoppedDisk reports whether a watched disk has stopped. Other nodes may then be unable to start.
func (ns *Nodes) hasStoppedDisk(ctx context.Context, c harness.Cluster) bool {
	isUnwatched := func(n harness.NodeID) bool { return !ns.status(n).diskWatched }
	stop, _ := findDiskStop(ctx, c, slices.DeleteFunc(slices.Clone(c.Nodes()), isUnwatched)) // the waiting injection reports errors
	return stop != nil
}

// untilDiskStops returns a context that ends when a watched disk has stopped.
func (ns *Nodes) untilDiskStops(ctx context.Context, c harness.Cluster) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		defer cancel()
		for !ns.hasStoppedDisk(ctx, c) {
			if !harness.Sleep(ctx, pollInterval) {
				return
			}
		}
	})
	return ctx, func() { cancel(); polling.Wait() }
}

// beginDiskWatch marks the nodes as watched, unless one already is. A disk can stop for only one injection.
func (ns *Nodes) beginDiskWatch(nodes []harness.NodeID) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if slices.ContainsFunc(nodes, func(n harness.NodeID) bool { return ns.state[n].diskWatched }) {
		return false
	}
	for _, n := range nodes {
		st := ns.state[n]
		st.diskWatched = true
		ns.state[n] = st
	}
	return true
}

func (ns *Nodes) endDiskWatch(nodes []harness.NodeID) {
	ns.update(nodes, func(st *nodeStatus) { st.diskWatched = false })
}

// watchDisksAt begins the waits for disk steps that are due at an offset. A heal at that offset calls it too, so
// that they see the steps of its restart.
func (e *episode) watchDisksAt(ctx context.Context, at time.Duration) error {
	for _, s := range e.steps {
		if s.spec.diskStep == "" || s.startOffset != at || s.started || s.watched != nil {
			continue
		}
		e.reuseNodes(s)
		if err := s.watchDisks(ctx); err != nil {
			return err
		}
	}
	return nil
}

// endDiskWatches resumes the disks for which steps have waited in vain.
func (e *episode) endDiskWatches(ctx context.Context) {
	for _, s := range e.steps {
		if !s.started {
			e.fail(s.resumeDisks(ctx))
		}
	}
}
