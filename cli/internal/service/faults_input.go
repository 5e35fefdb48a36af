package service

import (
	"time"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/internal/output/text"
)

// This file has the faults that consist of the input itself: too much of it, or a malformed message.

const (
	// A backlog takes the service about backlogTime, within the other limits.
	backlogTime            = 10 * time.Second
	minBacklog, maxBacklog = 20, 5_000
	maxBacklogBytes        = 32 << 20
)

// measureCost learns how long the service needs per input, and returns its process, or nil if the test
// has ended. It sends ever larger batches until their size determines their duration. The difference
// between two batches excludes fixed delays, such as a flush interval.
func (d *driver) measureCost() *process {
	const smallest, largest, growth, longEnough = 2, 128, 4, 2 * time.Second // inputs per partition
	d.feeder.rate = 0
	previous, isKnown := time.Duration(0), d.profile.cost > 0
	for size := smallest; size <= largest && !isKnown; size *= growth {
		began := time.Now()
		if !d.catchUpWith(size) || !d.awaitProgress(d.gracePeriod(), func() bool { return d.tally().missing() == 0 }) {
			d.recordOverload()
			break
		}
		took, added := time.Since(began), (size-size/growth)*d.feeder.partitions
		d.profile.cost = max((took-previous)/time.Duration(added), time.Microsecond)
		previous, isKnown = took, size > smallest && took > max(longEnough, 2*previous)
	}
	if !d.canContinue() {
		return nil
	}
	return d.awaitRunning()
}

// recordOverload records the damage of a batch, before a fault can hide it or be blamed for it.
func (d *driver) recordOverload() {
	fault := d.fault
	d.fault.dropCause = droppedUnderLoad
	d.settleAndRecover()
	d.fault = fault
}

// backlogFor returns how many inputs the service processes in about the given time.
func (d *driver) backlogFor(duration time.Duration) int {
	if d.profile.cost == 0 { // even the smallest batch failed
		return minBacklog
	}
	return max(minBacklog, min(int(duration/d.profile.cost), maxBacklog, maxBacklogBytes/d.template.size()))
}

// startBehindBacklog sends many inputs while the service is down.
func (d *driver) startBehindBacklog(*process) (view.RoundStatus, string) {
	d.fault.dropCause = droppedUnderLoad
	p := d.measureCost()
	if p == nil {
		return view.RoundUnfinished, ""
	}
	perPartition := max(d.backlogFor(backlogTime)/d.feeder.partitions, 1)
	d.procs.kill(p, "while it was idle") // nothing restarts it until the next wait
	d.sendToAll(d.feeder.plain, perPartition, false)
	d.backlog = perPartition * d.feeder.partitions
	description := "a backlog of " + text.Count(d.backlog, "input")
	d.recordEvent(faultEvent, "%s had built up", description)
	return view.RoundFired, "with " + description
}

// sendMalformed sends the user's malformed message to each partition, between good inputs.
func (d *driver) sendMalformed(*process) (view.RoundStatus, string) {
	d.fault.dropCause = droppedWithMalformed
	d.recordEvent(faultEvent, "each input partition got a malformed message")
	for partition := range d.feeder.partitions {
		malformed := d.template.render(0)
		malformed.Value, malformed.Partition = d.Malformed, int32(partition)
		d.sendBurstTo(partition)
		d.produce(d.feeder.plain, malformed, func(int64) {})
		d.sendBurstTo(partition)
	}
	return view.RoundFired, ""
}
