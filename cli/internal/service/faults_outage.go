package service

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/cluster/testcluster"
)

// This file has the faults that last for Options.Outage, and so exhaust a limited number of retries.

// beginOutage prepares the waits and explanations of the round. With exponential backoff, the next
// retry can come a whole outage after the end of the outage.
func (d *driver) beginOutage(p *process) {
	d.fault = faultState{rejectedProcess: p, backoff: d.Outage, dropCause: skippedAfterError}
}

// rejectOutputForLong rejects all output with a retriable error, dead letters too.
func (d *driver) rejectOutputForLong(p *process) (view.RoundStatus, string) {
	var rejected atomic.Bool
	d.beginOutage(p)
	defer d.installHook(func(r *request) testcluster.Decision {
		if r.output == nil || r.output.acks == 0 {
			return testcluster.Decision{}
		}
		if !rejected.Swap(true) {
			d.recordEvent(faultEvent, "the brokers began to reject all output with NOT_ENOUGH_REPLICAS")
		}
		return testcluster.Decision{Reject: kerr.NotEnoughReplicas.Code, RejectTopic: r.output.topic}
	})()
	if !d.await(d.triggerTimeout(), rejected.Load) {
		return view.RoundNotFired, reasonNoOutput
	}
	d.wait(d.Outage)
	d.recordEvent(otherEvent, "the brokers accepted output again")
	d.procs.instances[0].exits = 0 // exiting during an outage is no crash loop
	return view.RoundFired, fmt.Sprint("with an outage of ", d.Outage)
}

// breakDependency runs the user's break command, waits, and runs the heal command.
func (d *driver) breakDependency(p *process) (view.RoundStatus, string) {
	d.beginOutage(p)
	d.sendBurst()
	if d.ctx.Err() != nil {
		return view.RoundUnfinished, ""
	}
	d.Log("running --break")
	d.recordEvent(faultEvent, "--break was started")
	commands := faultCommands{
		breakCommand: d.Break, healCommand: d.Heal, env: d.procs.environment(),
		logPath: d.dir.NodeLog(dependencyRound), timeout: 2 * d.Cluster.Patience,
	}
	fault, err := commands.start()
	if err != nil {
		d.abort(err)
		return view.RoundUnfinished, ""
	}
	d.fault.isDependencyBroken, d.outputs.mayBeIncomplete = true, true
	defer d.healDependency(fault)
	hasEffect := d.watchForEffect()
	d.await(2*commands.timeout, func() bool { hasEffect(); return fault.hasBreakEnded() })
	if fault.hasBreakEnded() && d.abortOnError(fault.breakErr) {
		// The service may use its dependency only at its next flush.
		d.await(d.profile.latency+d.Outage, func() bool { hasEffect(); return false })
	}
	if !hasEffect() {
		return view.RoundNotFired, "the output continued as usual after --break"
	}
	return view.RoundFired, fmt.Sprint("with an outage of ", d.Outage)
}

// watchForEffect returns a function that reports whether the main output has paused or the service has
// exited since. It must be called regularly.
func (d *driver) watchForEffect() func() bool {
	main, first := d.outputs.destinations[0], d.procs.instances[0]
	longestUsualPause := d.profile.latency + min(time.Second+d.profile.latency, d.Outage/2)
	size, grewAt, hasPaused := len(main.counts), time.Now(), false
	return func() bool {
		hasPaused = hasPaused || time.Since(grewAt) > longestUsualPause
		if len(main.counts) > size {
			size, grewAt = len(main.counts), time.Now()
		}
		return hasPaused || first.exits > 0
	}
}

func (d *driver) healDependency(fault *commandFault) {
	if !fault.hasBreakEnded() {
		d.Log("waiting for --break to exit")
		<-fault.breakEnded
	}
	d.Log("running --heal")
	if err := fault.heal(); err != nil {
		d.healErr = fmt.Errorf("%w. Your dependency may still be broken: repair it yourself", err)
		d.Log("ERROR: " + d.healErr.Error())
		d.abort(d.healErr)
		return
	}
	d.recordEvent(otherEvent, "--heal succeeded")
	d.fault.isDependencyBroken, d.procs.instances[0].exits = false, 0
	// A database may still be starting, and a query through a pipe then succeeds without any rows.
	d.poll()
	isReadable := func() bool { return d.outputs.err == nil && !d.outputs.printedNothing }
	if !d.await(d.stallTimeout(), isReadable) {
		d.abort(inconclusiveError("the output is empty or unreadable after --heal. Check that your dependency works again"))
	}
	d.outputs.mayBeIncomplete = false
}
