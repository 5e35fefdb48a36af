package service

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/cluster/testcluster"
)

// This file ends a round. The next one begins only when the service works again, and every input
// has an output or is recorded as missing.

// maxRecoveries limits the restarts after one fault.
const maxRecoveries = 3

// settleAndRecover waits for the service after a fault, and restarts it after a loss or stall.
// Whatever the restart exposes belongs to the same round.
func (d *driver) settleAndRecover() {
	defer d.recordWrongOutputs()
	if !d.canContinue() {
		return
	}
	var stalledAt time.Duration
	for range maxRecoveries {
		result := d.settle()
		d.confirmedAt = cmp.Or(stalledAt, d.confirmedAt) // the restart after a stall is no fault
		if result == stalled {
			d.stallLog = d.procs.logTail(0)
		}
		switch {
		case result == completed, result == undecided:
			return
		case result == lost:
			d.recordLosses()
			d.addNote(fmt.Sprintf("assay waited %v for the missing output, and then stopped the service. "+
				"If it retries later from its own storage, raise --grace.", d.gracePeriod().Round(time.Second/10)))
		case d.hasSkippedWithoutCommits():
			d.confirmSkipped()
		case stalledAt > 0:
			d.recordLosses()
			d.endEarly()
			return
		default:
			stalledAt = d.confirmedAt
			d.record(view.Stalled, d.awaitedIn(testcluster.Pending), d.newExplainer().explainStall)
		}
		if d.FailFast {
			return
		}
		d.restart()
	}
	d.endEarly()
}

func (d *driver) endEarly() {
	d.isStuck = true
	d.addNote("The service did not recover from round " + d.activeRound().Name + ", even after a restart, so the test ended there.")
}

func (d *driver) restart() {
	d.stop(d.procs.instances[0])
	d.procs.startInstance(0)
}

// hasSkippedWithoutCommits reports whether a service that commits no offsets has overtaken all missing inputs.
func (d *driver) hasSkippedWithoutCommits() bool {
	commits, _ := d.commitsSoFar()
	return commits == 0 && !slices.ContainsFunc(d.awaitedIn(testcluster.Pending), func(e evidence) bool { return !e.isOvertaken })
}

// confirmSkipped restarts the service to see whether it has kept its position at the overtaken inputs.
// If so, they only stalled. A service that rereads the whole topic has no position, and would never
// have returned to them by itself.
func (d *driver) confirmSkipped() {
	skipped, x := d.awaitedIn(testcluster.Pending), d.newExplainer()
	d.giveUp(skipped)
	restartedAt := d.elapsed(time.Now())
	d.restart()
	hasCaughtUp := d.catchUp()
	d.await(d.gracePeriod(), func() bool { return !slices.ContainsFunc(skipped, func(e evidence) bool { return e.outputs == 0 }) })
	isConclusive := hasCaughtUp && d.outputs.err == nil && d.ctx.Err() == nil
	first := d.selectEvidence(func(e *evidence) bool { return e.input == d.inputs[0] })[0]
	hasRereadTopic := first.lastFetch() > restartedAt
	var losses, stalls []evidence
	for _, e := range skipped {
		if isConclusive && (e.outputs == 0 || hasRereadTopic) {
			losses = append(losses, e)
		} else {
			stalls = append(stalls, e)
		}
	}
	d.record(view.Lost, losses, x.explainSkipped)
	d.record(view.Stalled, stalls, x.explainStall)
}

// shutDown stops the service after the last round. That can still write duplicates, or commit the
// padding in its buffer without an output.
func (d *driver) shutDown() {
	d.stopAndPoll()
	if d.ctx.Err() == nil && d.outputs.err == nil && d.profile.padding > 0 {
		d.requirePadding()
		d.confirmedAt = d.elapsed(time.Now())
		if !d.await(d.gracePeriod(), func() bool { return d.tally().unhandled == 0 }) && d.ctx.Err() == nil {
			d.recordLosses()
		}
	}
	d.recordWrongOutputs()
}
