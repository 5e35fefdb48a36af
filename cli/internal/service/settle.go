package service

import (
	"slices"
	"time"

	"github.com/assay-project/assay/cluster/testcluster"
)

// This file waits for the service to catch up after a fault. Slowness alone never counts as a loss.
// An input message is lost only if it still has no output after the service has committed an offset
// past it, has had time to process later inputs, has been given the grace period, and has been shut
// down cleanly.

// outcome is how a wait for the service ended.
type outcome int

const (
	undecided outcome = iota // the run ended during the wait
	completed                // every input has an output
	lost                     // some committed inputs have no output
	stalled                  // the service makes no progress on uncommitted inputs
)

// tally counts the inputs by delivery state. An input is handled if it has an output. Without one,
// it is pending until the service commits past it, and unhandled afterwards. Only awaited inputs count.
type tally struct {
	pending, unhandled, handled int
	committed, outputs          int
	duplicated                  int
}

func (t tally) missing() int { return t.pending + t.unhandled }

func (d *driver) tally() tally {
	t := tally{pending: len(d.inputs) - len(d.deliveries)}
	for i, delivery := range d.deliveries {
		if !d.inputs[i].isAwaited() {
			continue
		}
		t.outputs += delivery.Reports
		if delivery.Committed {
			t.committed++
		}
		switch delivery.State {
		case testcluster.Pending:
			t.pending++
		case testcluster.Unhandled:
			t.unhandled++
		case testcluster.Handled:
			t.handled++
			t.duplicated += min(delivery.Reports-1, 1)
		}
	}
	return t
}

// stallTimeout outlasts the default request and session timeouts of Kafka's clients.
func (d *driver) stallTimeout() time.Duration {
	return max(2*d.Cluster.Patience, d.Grace) + 3*(d.profile.startup+max(d.profile.latency, d.profile.commitDelay)) + d.fault.backoff
}

func (d *driver) gracePeriod() time.Duration {
	return max(d.Grace, 3*d.profile.latency) + d.fault.backoff
}

// awaitProgress is like await, but the timeout restarts with each new output or commit. Duplicates
// extend it only a few times, because a service may repeat the same inputs forever.
func (d *driver) awaitProgress(timeout time.Duration, done func() bool) bool {
	const maxExtensions = 3
	best := d.tally()
	progressed := func() bool {
		t := d.tally()
		return t.handled > best.handled || t.committed > best.committed
	}
	for extensions := 0; !done(); {
		switch {
		case d.await(timeout, func() bool { return progressed() || done() }):
		case d.ctx.Err() == nil && d.tally().outputs > best.outputs && extensions < maxExtensions:
			extensions++
		default:
			return false
		}
		t := d.tally()
		best = tally{handled: max(best.handled, t.handled), committed: max(best.committed, t.committed), outputs: t.outputs}
	}
	return true
}

// settle waits until every input is processed, lost or stalled.
func (d *driver) settle() outcome {
	d.feeder.rate = 0
	complete := func() bool { return d.tally().missing() == 0 }
	if d.catchUp() && !d.awaitProgress(d.gracePeriod(), complete) {
		d.catchUp() // the machine may have been too busy during the grace period
	}
	switch {
	case complete():
		return completed
	case d.tally().pending > 0:
		return d.confirmFailure(stalled)
	}
	if result := d.confirmFailure(lost); result != lost {
		return result
	}
	d.stopAndPoll()
	switch {
	case d.ctx.Err() != nil:
		return undecided
	case d.tally().unhandled > 0:
		return lost
	case !complete():
		d.abort(inconclusiveError("the service committed past inputs without output, and withdrew that commit when it stopped"))
		return undecided
	}
	d.addNote("Some outputs appeared only when the service was stopped, long after their offsets were committed.")
	d.procs.startInstance(0)
	return completed
}

// catchUp sends a probe (one more input) to each partition, and waits until no input is pending and
// a probe has an output. By then, the service has repeated or skipped all earlier inputs. It
// returns false after the stall timeout.
//
// An idle service gets further probes, because it may commit only after a number of messages, or
// may have started at the end of the log.
func (d *driver) catchUp() bool { return d.catchUpWith(1) }

// catchUpWith is catchUp with a given number of first probes per partition.
func (d *driver) catchUpWith(probes int) bool {
	const reprobes = 3
	d.awaitRunning()
	firstProbe, connected := len(d.inputs), time.Now()
	caughtUp := func() bool {
		connected = d.restartIfShutDown(connected)
		handled := func(probe testcluster.Delivery) bool { return probe.State == testcluster.Handled }
		return d.tally().pending == 0 && slices.ContainsFunc(d.deliveries[min(firstProbe, len(d.deliveries)):], handled)
	}
	for i := range reprobes + 1 {
		timeout := 2*time.Second + d.profile.startup + max(d.profile.latency, d.profile.commitDelay)
		if i == reprobes {
			timeout = d.stallTimeout()
		}
		d.sendProbes(probes)
		probes = i + 2
		if d.awaitProgress(timeout, caughtUp) {
			return true
		}
	}
	return false
}

// confirmFailure returns failure only if the output is readable and still incomplete.
func (d *driver) confirmFailure(failure outcome) outcome {
	d.confirmedAt = d.elapsed(time.Now())
	if !d.await(d.Cluster.Patience, func() bool { return d.outputs.err == nil }) {
		if d.ctx.Err() == nil {
			d.abort(inconclusiveError("the output cannot be read. " + d.outputs.err.Error()))
		}
		return undecided
	}
	if d.tally().missing() == 0 {
		return completed
	}
	return failure
}

// restartIfShutDown acts as a liveness probe after a non-retriable error, on which Kafka Streams closes
// its clients but leaves the JVM running. It returns when the service was last connected.
func (d *driver) restartIfShutDown(connected time.Time) time.Time {
	p := d.fault.rejectedProcess
	if p == nil || p.reaped.Load() || d.cluster.Connections() > 0 {
		return time.Now()
	}
	if time.Since(connected) > d.gracePeriod() {
		d.addNote("After an error, the service closed all its connections, but did not exit. " +
			"assay restarted it. In production, that needs a liveness probe.")
		d.procs.kill(p, "because it had closed all its connections")
	}
	return connected
}

// stopAndPoll lets the service flush its buffers, and reads the output again.
func (d *driver) stopAndPoll() {
	d.stop(d.procs.instances[0])
	d.poll()
	if !d.await(brokerTimeout, func() bool { return d.outputs.topicsRead }) { // transaction markers may be on their way
		d.abort(inconclusiveError("the output topics cannot be read to their ends"))
	}
}
