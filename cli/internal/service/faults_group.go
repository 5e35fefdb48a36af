package service

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/cluster/testcluster"
)

// This file has the consumer group faults, which need a second instance of the service under test.

// rebalanceTimeout covers two rebalances with the default heartbeat interval, as cooperative assignors need.
const rebalanceTimeout = 12 * time.Second

const maxRebalanceBacklog = 1_000

// hasNewMember reports whether a group has a member that is not among the earlier ones.
func (d *driver) hasNewMember(earlier []testcluster.Member, assigned bool) bool {
	return slices.ContainsFunc(d.cluster.Members(), func(m testcluster.Member) bool {
		return m.Connected && (m.Assigned || !assigned) &&
			!slices.ContainsFunc(earlier, func(e testcluster.Member) bool { return e.ID == m.ID })
	})
}

// startSecondInstance starts a second instance, and waits for its partition assignment. failure is
// empty if the instance joined the group, and otherwise gives the reason.
func (d *driver) startSecondInstance(earlier []testcluster.Member) (second *instance, failure string) {
	d.mu.Lock()
	if len(d.procs.instances) == 1 {
		d.firstInstanceIDs = d.claimedIDs
	}
	d.claimedIDs = nil
	d.mu.Unlock()
	second = d.procs.startInstance(1)
	isCrashLooping := func() bool { return second.exits >= 2 }
	joined := d.await(d.Cluster.Patience+3*d.profile.startup, func() bool {
		return isCrashLooping() || d.hasNewMember(earlier, false)
	})
	if joined {
		d.feeder.rate = busyRate
		d.await(rebalanceTimeout, func() bool { return isCrashLooping() || d.hasNewMember(earlier, true) })
	}
	switch {
	case isCrashLooping():
		return second, "a second instance keeps exiting; derive its ports, directories and IDs from $ASSAY_INSTANCE"
	case !joined:
		return second, "a second instance did not join the group"
	}
	d.recordEvent(faultEvent, "instance 1 joined the group")
	return second, ""
}

// hasReusedID reports whether a transactional.id or group.instance.id that the first instance
// registered while it ran alone has been registered again since the second instance started.
func (d *driver) hasReusedID() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.claimedIDs, func(id string) bool { return slices.Contains(d.firstInstanceIDs, id) })
}

// stopSecondInstance stops the second instance. If it fenced the first instance, that one is killed
// and restarted, because a fenced client is not expected to recover.
func (d *driver) stopSecondInstance(second *instance, first *process, fenced bool) {
	d.stop(second)
	d.wait(busyTime)
	d.procs.expireClients(false) // on a busy machine, the proxy notices a disconnect late
	if fenced && !first.reaped.Load() {
		d.addNote("Both instances used the same transactional.id or group.instance.id, so assay restarted the fenced one. " +
			"Derive these IDs from $ASSAY_INSTANCE.")
		d.procs.kill(first, "because instance 1 had fenced it")
	}
}

// rebalance adds an instance while the service is busy, and removes it again.
func (d *driver) rebalance(*process) (view.RoundStatus, string) {
	p := d.measureCost()
	if p == nil {
		return view.RoundUnfinished, ""
	}
	// The input must continue during the rebalance, so that the service's buffers are not empty.
	d.feeder.minBacklog, d.feeder.rate = min(d.backlogFor(3*time.Second), maxRebalanceBacklog), steadyRate
	defer func() { d.feeder.minBacklog = 0 }()
	second, failure := d.startSecondInstance(d.cluster.Members())
	d.makeBusy()
	d.stopSecondInstance(second, p, d.hasReusedID())
	return firedIf(failure == "", failure)
}

// pauseAndReplace pauses the service with unfinished work, until another instance has done that work.
// The first then continues as a zombie.
func (d *driver) pauseAndReplace(p *process) (view.RoundStatus, string) {
	resume := d.pauseWithWork(p)
	d.recordEvent(faultEvent, "instance 0 was paused, and its session expired")
	members, before := d.cluster.Members(), d.tally()
	d.abortOnError(d.cluster.ExpireSessions(d.ctx, true))
	// The zombie's transaction stays open, so that the service's own fencing has to stop it. That can
	// block the successor, as can a lock in a database, so the pause is limited.
	second, failure := d.startSecondInstance(members)
	d.feeder.rate = steadyRate
	if failure == "" {
		d.await(3*time.Second+2*d.profile.commitDelay, func() bool { return d.tally().committed > before.committed })
		d.wait(busyTime)
	}
	members, fenced := d.cluster.Members(), d.hasReusedID()
	resume()
	d.recordEvent(faultEvent, "instance 0 was resumed")
	d.await(3*time.Second, func() bool { return p.reaped.Load() || d.hasNewMember(members, false) })
	d.stopSecondInstance(second, p, fenced)
	if failure != "" {
		return view.RoundFired, "without a takeover: " + failure
	}
	return view.RoundFired, ""
}

// pauseWithWork pauses the service as it sends a Produce request, and holds that request back until
// resume is called. If the service writes to no topic, it is paused while it is busy.
func (d *driver) pauseWithWork(p *process) (resume func()) {
	var paused atomic.Bool
	held, release := context.WithCancel(d.ctx)
	remove := d.installHook(func(r *request) testcluster.Decision {
		if d.isMainOutput(r) && !paused.Swap(true) {
			p.Pause()
			<-held.Done()
			p.Resume()
		}
		return testcluster.Decision{}
	})
	if len(d.profile.topics) == 0 || !d.await(d.triggerTimeout(), paused.Load) {
		paused.Store(true)
		d.pauseWithoutLock(p)
	}
	return func() {
		remove()
		release()
		p.Resume()
	}
}

// pauseWithoutLock pauses the busy service. It tries again if the output then cannot be read, because a
// lock in the database would also block the successor.
func (d *driver) pauseWithoutLock(p *process) {
	const attempts = 5
	for range attempts {
		p.Resume()
		d.makeBusy()
		p.Pause()
		if d.pollCommand() == nil {
			return
		}
	}
}
