package service

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/harness"
)

// This file has the faults that kill or terminate the service. Most install a hook, which
// intercepts the service's Produce requests (outputs) and offset commits, to choose the moment. A
// real crash can happen at any time, so poor timing can miss a bug, but cannot cause a false alarm.

const (
	reasonNoCommit = "the service did not commit"
	atEarlyCommit  = "at a commit that was ahead of its output"
	// busyTime is how long input must arrive at busyRate for the service to build up a backlog.
	busyTime = 500 * time.Millisecond
)

// killAfterRequest lets the current request take effect, blocks all later ones, and kills p. Until
// the response arrives, p is only paused, because a disconnect would cancel the request.
func (d *driver) killAfterRequest(p *process, when string) testcluster.Decision {
	p.Pause()
	d.procs.blockRequests(p)
	return testcluster.Decision{Done: func(kmsg.Response) { d.procs.kill(p, when) }}
}

// awaitKill waits until a hook has killed p, p has exited, or giveUp returns true. It keeps the service
// busy whenever a commit is due.
func (d *driver) awaitKill(p *process, timeout time.Duration, giveUp func() bool) bool {
	d.await(timeout, func() bool {
		d.feeder.rate = steadyRate
		if _, last := d.commitsSoFar(); time.Since(last) > d.profile.commitDelay-2*busyTime ||
			d.profile.commitDelay < 2*time.Second {
			d.feeder.rate = busyRate
		}
		return p.killed.Load() || p.reaped.Load() || !d.procs.requestsBlocked() && giveUp()
	})
	return p.killed.Load()
}

func never() bool { return false }

// killAtEarlyCommit inspects each commit, and kills the service at one that covers an input without output.
func (d *driver) killAtEarlyCommit(p *process) (view.RoundStatus, string) {
	const enoughCommits, minTime = 20, 1500 * time.Millisecond
	var inspected atomic.Int64
	semaphore, commandTimeout := make(chan struct{}, 1), d.pausedCommandTimeout()
	defer d.installHook(func(r *request) testcluster.Decision {
		if r.output != nil {
			return testcluster.Decision{}
		}
		semaphore <- struct{}{}
		defer func() { <-semaphore }()
		defer inspected.Add(1)
		if d.procs.requestsBlocked() {
			return testcluster.Decision{DropRequest: true}
		}
		return d.inspectCommit(p, r, commandTimeout)
	})()
	began := time.Now()
	enough := func() bool { return inspected.Load() >= enoughCommits && time.Since(began) > minTime }
	killed := d.awaitKill(p, 10*time.Second+3*d.profile.commitDelay, enough)
	if killed || inspected.Load() == 0 {
		return firedIf(killed, reasonNoCommit)
	}
	return view.RoundAvoided, fmt.Sprintf("none of %d commits was ahead of the output", inspected.Load())
}

func (d *driver) inspectCommit(p *process, commit *request, commandTimeout time.Duration) testcluster.Decision {
	unwritten := d.unwrittenInputs(commit)
	if len(unwritten) == 0 {
		return testcluster.Decision{}
	}
	if d.OutCommand == "" {
		return d.killAfterRequest(p, atEarlyCommit)
	}
	p.Pause()
	printed, err := d.runOutCommand(commandTimeout)
	if err != nil { // probably, the service is in the middle of a write, and holds a lock
		return d.killAfterRequest(p, "at a commit, while its output could not be read")
	}
	if slices.ContainsFunc(unwritten, func(sequence int) bool { return printed.counts[sequence] == 0 }) {
		return d.killAfterRequest(p, atEarlyCommit)
	}
	p.Resume()
	return testcluster.Decision{}
}

func (d *driver) killBeforeCommit(p *process) (view.RoundStatus, string) {
	defer d.installHook(func(r *request) testcluster.Decision {
		if r.output == nil {
			d.procs.kill(p, "before its commit reached the broker")
		}
		return testcluster.Decision{DropRequest: r.output == nil}
	})()
	return firedIf(d.awaitKill(p, d.triggerTimeout(), never), reasonNoCommit)
}

func (d *driver) killAfterCommit(p *process) (view.RoundStatus, string) {
	d.sendBurst()
	defer d.installHook(func(r *request) testcluster.Decision {
		if r.output != nil {
			return testcluster.Decision{}
		}
		return d.killAfterRequest(p, "just after a commit")
	})()
	return firedIf(d.awaitKill(p, d.triggerTimeout(), never), reasonNoCommit)
}

// makeBusy returns at a moment when the service probably has unfinished work.
func (d *driver) makeBusy() {
	d.feeder.rate = busyRate
	d.wait(busyTime)
	d.sendToAll(d.feeder.plain, 3, false)
	harness.Sleep(d.ctx, time.Duration(d.rng.Int64N(int64(10*time.Millisecond))))
}

func (d *driver) killWhileBusy(p *process) (view.RoundStatus, string) {
	d.makeBusy()
	d.procs.kill(p, "while it was busy")
	return firedIf(p.killed.Load(), "the service had exited")
}

func (d *driver) terminateWhileBusy(p *process) (view.RoundStatus, string) {
	d.makeBusy()
	d.restart()
	return firedIf(p.terminated, "the service had exited")
}

// killBeforeFirstCommit sends a partition's first input while the service is down. The feeder has left
// that partition empty, so the group may have no offset for it.
func (d *driver) killBeforeFirstCommit(p *process) (view.RoundStatus, string) {
	d.procs.kill(p, fmt.Sprintf("before %s/%d had its first message", d.In, d.partitions-1))
	d.feeder.partitions = d.partitions
	d.sendToAll(d.feeder.plain, 2, false)
	return view.RoundFired, ""
}
