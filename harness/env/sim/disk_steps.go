package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// stepTracer is a DiskTracer that also records the kinds of step.
type stepTracer interface {
	Step(disktrace.Step)
	ForgetSteps()
}

// onDiskStep passes a step of the node to the trace and to the triggers. It reports whether the disk must stop.
func (m *machine) onDiskStep(step disktrace.Step) (stop bool) {
	if m.stepTracer != nil {
		m.stepTracer.Step(step)
	}
	m.countFileStep(step)
	kind := m.stopAt.Load()
	return kind != nil && kind.Includes(step)
}

// StopDiskAt implements harness.DiskStopper. Its Undo does not lock the machine, because a shutdown holds that
// lock while it waits for the stopped disk.
func (c *Cluster) StopDiskAt(ctx context.Context, n harness.NodeID, step string) (harness.Undo, error) {
	kind, err := disktrace.ParseStep(step)
	if err != nil {
		return nil, err
	}
	if kind.Op.IsTear() && kind.Op != disktrace.OpTear {
		return nil, fmt.Errorf("a simulated disk has no step %s (want %s, or --env linux or docker)", kind.Op, disktrace.OpTear)
	}
	m, err := c.lockMachine(ctx, n)
	if err != nil {
		return nil, err
	}
	defer m.unlock()
	m.stopAt.Store(&kind)
	return func(context.Context) (harness.Effect, error) {
		if m.stopAt.CompareAndSwap(&kind, nil) {
			m.currentDisk().Resume()
		}
		return harness.Effect{}, nil
	}, nil
}

// DiskStop implements harness.DiskStopper.
func (c *Cluster) DiskStop(_ context.Context, n harness.NodeID) (*histories.DiskStop, error) {
	m, err := c.machine(n)
	if err != nil {
		return nil, err
	}
	after, before := m.currentDisk().Stopped()
	if _, isDown := m.downState(); isDown || after.Op == "" {
		return nil, nil
	}
	stop := &histories.DiskStop{Node: string(n), After: after.String()}
	if before.Op != "" {
		stop.Before = before.String()
	}
	return stop, nil
}

func (m *machine) isDiskWatched() bool { return m.stopAt.Load() != nil }

func (m *machine) hasDiskStopped() bool {
	after, _ := m.currentDisk().Stopped()
	return after.Op != ""
}

// startUnlessDiskStops starts a process, but waits for that only until a disk stops: its own, or that of a node for
// which it may be waiting. The process then counts as running, so that it can be crashed. The caller holds the
// lifecycle lock.
func (m *machine) startUnlessDiskStops(ctx context.Context, p *process, world target.World) error {
	startCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()
	p.started = make(chan struct{})
	go func() {
		defer close(p.started)
		defer cancel()
		m.start(startCtx, p, world)
	}()
	for !slices.ContainsFunc(m.cluster.machines, (*machine).hasDiskStopped) {
		select {
		case <-p.started:
			return m.finishStart(ctx, p)
		case <-time.After(readyPollInterval):
		}
	}
	m.proc = p
	m.setExitState(harness.NodeState{})
	m.cluster.background.Go(func() {
		select {
		case <-p.removed:
			cancel()
			return
		case <-p.started:
		}
		m.lifecycleLock <- struct{}{}
		defer m.unlock()
		if m.proc == p {
			m.proc = nil
			_ = m.finishStart(context.Background(), p) // the node's state has the error
		}
	})
	return nil
}
