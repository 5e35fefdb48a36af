package service

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/harness"
)

// awaitInterval is the pause between two iterations of await.
const awaitInterval = 25 * time.Millisecond

// driver runs the test of a user's service. The test is a series of rounds: first a baseline
// without faults, and then one round for each kind of fault.
type driver struct {
	Options
	*runContext
	procs      *supervisor
	plan       []round
	ids        idScheme
	template   *recordTemplate
	partitions int // of the input topic

	// These belong to the driving goroutine.
	rng         *rand.Rand
	feeder      feeder
	outputs     outputs
	deliveries  []testcluster.Delivery // the delivery state of each input at the last poll
	profile     profile
	rounds      []view.Round  // so far, beginning with the baseline
	confirmedAt time.Duration // when a failure was confirmed; later signals are not faults
	fault       faultState
	findings    []*finding
	stallLog    []string // the service's last lines at its latest stall
	isStuck     bool     // the service does not recover, so no further round can run
	backlog     int      // the size of the tested backlog
	healErr     error

	hook atomic.Pointer[hook]

	mu                           sync.Mutex     // guards what follows; never held across a wait
	inputs                       []*input       // by sequence number minus 1; only the driving goroutine appends
	connected                    bool           // a client has sent a request
	fetched                      map[int32]bool // input partitions
	consumed                     []string       // all fetched topics
	claimedIDs, firstInstanceIDs []string       // transactional and group instance IDs; see hasReusedID
	produced                     []string
	commits                      int // requests that advance input offsets
	lastCommit                   time.Time
}

// faultState is what the current round's fault means for the waits and explanations that follow it.
type faultState struct {
	rejectedProcess    *process // received an error on which it may shut down
	isDependencyBroken bool
	backoff            time.Duration // extends all waits for the service
	dropCause          cause         // of an input that the running service discards; droppedInput by default
}

// await supervises the service, polls its output and sends input until done returns true. It
// returns false after the timeout.
func (d *driver) await(timeout time.Duration, done func() bool) bool {
	for deadline := time.Now().Add(timeout); d.ctx.Err() == nil; harness.Sleep(d.ctx, awaitInterval) {
		expired := time.Now().After(deadline) // before the poll, which may be slow
		d.procs.supervise()
		d.pollIfDue()
		if done() {
			return true
		}
		if expired {
			break
		}
		d.feed()
	}
	return false
}

// wait is like await, for a fixed duration.
func (d *driver) wait(duration time.Duration) { d.await(duration, never) }

// awaitRunning waits for the process of the first instance. It returns nil if the run has ended.
func (d *driver) awaitRunning() *process {
	inst := d.procs.instances[0]
	if !d.await(d.stallTimeout(), func() bool { return inst.process != nil && !inst.process.killed.Load() }) {
		d.abort(errors.New("the service survived SIGKILL"))
		return nil
	}
	inst.process.Scan()
	return inst.process
}

// stop stops an instance as an orchestrator does: with SIGTERM, and with SIGKILL after stopTimeout.
func (d *driver) stop(inst *instance) {
	inst.stopped = true
	p := inst.process
	if p == nil {
		return
	}
	d.procs.terminate(p)
	if !d.await(stopTimeout, p.reaped.Load) && d.ctx.Err() == nil {
		d.addNote(fmt.Sprintf("The service did not exit within %v of SIGTERM, and was killed.", stopTimeout))
		d.procs.sendKill(p, "because it did not exit")
		d.await(stopTimeout, p.reaped.Load)
	}
}

// run runs the baseline and the rounds.
func (d *driver) run() {
	if !d.abortOnError(d.connectFeeder()) {
		return
	}
	defer d.feeder.close()
	d.runRound(baselineName, func() (view.RoundStatus, string) { return view.RoundBaseline, d.runBaseline() })
	if d.ctx.Err() != nil {
		return
	}
	d.recordWrongOutputs()
	for _, r := range d.plan {
		if d.canContinue() {
			d.runRound(r.name, func() (view.RoundStatus, string) { return d.injectAndSettle(r) })
		}
	}
	if d.canContinue() {
		d.shutDown()
	}
}

func (d *driver) canContinue() bool {
	hasFailedFast := d.FailFast && d.countViolations() > 0
	return d.ctx.Err() == nil && !d.isStuck && !hasFailedFast
}
