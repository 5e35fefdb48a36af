// Collecting the nodes' events and the traces of their disks, and measuring the clock on which they
// were recorded.

package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"

	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/records/eventlog"
)

const (
	// containerEventDir is in the container's own file system, so that faults of the node's disk do
	// not affect it. A bind mount would not work with a remote engine.
	containerEventDir = "/var/log/assay-events"
	containerTraceDir = "/var/log/assay-disk"
	// clockTimeout limits one measurement of the engine's clock.
	clockTimeout = 10 * time.Second
	// driftDivisor gives the most that two machines' clocks are assumed to drift apart: 1 part in
	// 1,000. NTP changes the rate of each by at most 500 ppm.
	driftDivisor = 1000
)

// engineClock is a measurement of the monotonic clock that all containers read.
type engineClock struct {
	offset eventlog.Offset
	at     time.Time
}

// isOurs reports whether the containers read the clock of this machine. Monotonic clocks count from
// the boot, so those of two machines do not agree to within a round trip.
func (m *engineClock) isOurs() bool { return m.offset.Overlaps(eventlog.Offset{}) }

// offsetAt returns the bounds of the offset at a later time.
func (m *engineClock) offsetAt(t time.Time) eventlog.Offset {
	return m.offset.Widen(t.Sub(m.at) / driftDivisor)
}

// measureInitialClock measures the clock of every container. It runs before the first fault, and
// its failure costs only the events.
func (c *Cluster) measureInitialClock(ctx context.Context, e *engine) {
	if c.events == nil && c.diskTraces == nil {
		return
	}
	var (
		mu      sync.Mutex // guards offsets
		offsets []eventlog.Offset
	)
	begin := time.Now()
	err := c.forEachNode(ctx, func(n *node) error {
		offset, err := e.measureClock(ctx, n.name)
		mu.Lock()
		defer mu.Unlock()
		offsets = append(offsets, offset)
		return err
	})
	if err == nil {
		c.initialClock, err = commonClock(offsets, begin, time.Now())
	}
	if err != nil {
		c.failRecordings(fmt.Errorf("measuring the containers' clock: %w", err))
	} else if !c.initialClock.isOurs() {
		c.events.AwaitOffset()
		c.diskTraces.AwaitOffset()
	}
}

func (c *Cluster) failRecordings(reason error) {
	c.events.Fail(reason)
	c.diskTraces.Fail(reason)
}

// commonClock returns the most precise of the offsets, which were measured between begin and end.
// It returns an error if they differ, as they would with a virtual machine for each container. The
// order of events across nodes would then be unknown.
func commonClock(offsets []eventlog.Offset, begin, end time.Time) (*engineClock, error) {
	best := &engineClock{offset: offsets[0], at: begin}
	for _, o := range offsets {
		if o.Max-o.Min < best.offset.Max-best.offset.Min {
			best.offset = o
		}
	}
	for _, o := range offsets {
		if !best.offsetAt(end).Overlaps(o) {
			return nil, errors.New("each container has its own")
		}
	}
	return best, nil
}

// saveFinalEvents copies the events from all containers, and bounds the offset of their clock. It
// leaves half of the remaining time for the removal of the containers.
func (c *Cluster) saveFinalEvents(ctx context.Context, e *engine) {
	if c.events == nil && c.diskTraces == nil {
		return
	}
	if c.initialClock == nil {
		c.failRecordings(errors.New("the cluster did not finish starting"))
		return
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	var wg sync.WaitGroup
	if !c.initialClock.isOurs() {
		wg.Go(func() {
			offset := c.offsetDuringRun(ctx, e)
			c.events.SetOffset(offset)
			c.diskTraces.SetOffset(offset)
		})
	}
	for _, n := range c.nodes {
		wg.Go(func() { c.saveEvents(ctx, e, n) })
	}
	wg.Wait()
}

// offsetDuringRun measures the engine's clock again, and assumes that the offset has stayed between
// its first and last value. If no container responds, it assumes the greatest drift.
func (c *Cluster) offsetDuringRun(ctx context.Context, e *engine) eventlog.Offset {
	for _, n := range c.nodes {
		if offset, err := e.measureClock(ctx, n.name); err == nil {
			return c.initialClock.offset.Union(offset)
		}
	}
	return c.initialClock.offsetAt(time.Now())
}

// saveEvents copies a node's recordings from its container, which may be running, paused or
// stopped. It may be called again for the same container.
func (c *Cluster) saveEvents(ctx context.Context, e *engine, n *node) {
	for dir, collector := range map[string]*eventlog.Collector{containerEventDir: c.events, containerTraceDir: c.diskTraces} {
		if collector == nil {
			continue
		}
		// The collector notices missing files, so a missing container or directory is no error here.
		if err := e.copyFiles(ctx, n.name, dir, collector.Dir(string(n.ID)), os.O_TRUNC); err != nil {
			collector.Fail(fmt.Errorf("copying them from %s: %w", n.ID, err))
		}
	}
}

// recordDirs lists the sources and destinations of saveEvents for all nodes, as for `docker cp`.
func (c *Cluster) recordDirs() (pairs []string) {
	for dir, collector := range map[string]*eventlog.Collector{containerEventDir: c.events, containerTraceDir: c.diskTraces} {
		if collector == nil {
			continue
		}
		for _, n := range c.nodes {
			pairs = append(pairs, n.name+":"+dir+"/.", collector.Dir(string(n.ID)))
		}
	}
	return pairs
}

// measureClock measures the monotonic clock of a running container.
func (e *engine) measureClock(ctx context.Context, container string) (eventlog.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	attached, detach, err := e.attachAgent(ctx, container, agent.CmdClock)
	if err != nil {
		return eventlog.Offset{}, err
	}
	defer detach()
	stdout, demuxed := io.Pipe()
	defer stdout.Close()
	go func() {
		_, err := stdcopy.StdCopy(demuxed, io.Discard, attached.Reader)
		demuxed.CloseWithError(err)
	}()
	return eventlog.MeasureOffset(func() (int64, error) { return agent.ReadClock(attached.Conn, stdout) })
}
