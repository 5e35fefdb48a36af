package service

import (
	"time"

	"github.com/assay-project/assay/internal/text"
	"github.com/assay-project/assay/report"
)

// This file has the faults that consist of the input itself: too much of it, or a malformed message.

const (
	// A backlog takes the service about backlogTime, within the other limits.
	backlogTime            = 10 * time.Second
	minBacklog, maxBacklog = 20, 5_000
	maxBacklogBytes        = 32 << 20
)

// measureCost returns how long the service needs per input. It sends ever larger batches until their
// size determines their duration. The difference between two batches excludes fixed delays, such as
// a flush interval.
func (d *driver) measureCost() time.Duration {
	const smallest, largest, growth, longEnough = 2, 128, 4, 2 * time.Second // inputs per partition
	if d.profile.cost > 0 {
		return d.profile.cost
	}
	d.feeder.rate = 0
	var previous time.Duration
	for size := smallest; size <= largest; size *= growth {
		began := time.Now()
		d.sendProbes(size)
		isFinished := d.awaitProgress(d.stallTimeout(), func() bool { return d.tally().pending == 0 })
		d.awaitProgress(d.gracePeriod(), func() bool { return d.tally().missing() == 0 })
		took, added := time.Since(began), (size-size/growth)*d.feeder.partitions
		d.profile.cost = max((took-previous)/time.Duration(added), time.Microsecond)
		isBoundByWork := size > smallest && took > max(longEnough, 2*previous)
		if !isFinished || isBoundByWork {
			break
		}
		previous = took
	}
	return d.profile.cost
}

// backlogFor returns how many inputs the service processes in about the given time.
func (d *driver) backlogFor(duration time.Duration) int {
	return max(minBacklog, min(int(duration/d.measureCost()), maxBacklog, maxBacklogBytes/d.template.size()))
}

// startBehindBacklog sends many inputs while the service is down.
func (d *driver) startBehindBacklog(*process) (report.RoundStatus, string) {
	d.fault.dropCause = droppedUnderLoad
	perPartition := d.backlogFor(backlogTime) / d.feeder.partitions
	d.feeder.rate = 0
	p := d.awaitRunning()
	if p == nil {
		return report.RoundUnfinished, ""
	}
	d.procs.kill(p, "while it was idle") // nothing restarts it until the next wait
	d.sendToAll(d.feeder.plain, max(perPartition, 1), false)
	d.backlog = max(perPartition, 1) * d.feeder.partitions
	description := "a backlog of " + text.Count(d.backlog, "input")
	d.recordEvent(faultEvent, "%s had built up", description)
	return report.RoundFired, "with " + description
}

// sendMalformed sends the user's malformed message to each partition, between good inputs.
func (d *driver) sendMalformed(*process) (report.RoundStatus, string) {
	d.fault.dropCause = droppedWithMalformed
	d.recordEvent(faultEvent, "each input partition got a malformed message")
	for partition := range d.feeder.partitions {
		malformed := d.template.render(0)
		malformed.Value, malformed.Partition = d.Malformed, int32(partition)
		d.sendBurstTo(partition)
		d.produce(d.feeder.plain, malformed, func(int64) {})
		d.sendBurstTo(partition)
	}
	return report.RoundFired, ""
}
