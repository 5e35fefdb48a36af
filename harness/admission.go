package harness

// This file tells a cluster that rejects every client, such as for a wrong password, from one that is
// unavailable. The first is a mistake in the test, and must not become an anomaly of the system.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

const (
	// admissionTimeout is how long a cluster with a serving leader may reject a read before the load,
	// and then all ops of the load.
	admissionTimeout = 5 * time.Second
	// minRejections is the number of failed ops that it takes to blame the configuration, if no read
	// could be tried before the load.
	minRejections = 10
	// admissionProcess is the process number of the client that reads before the load.
	admissionProcess = firstExtraProcess - 1
)

// admission follows the start of a load if no read succeeded before it. A failed read alone proves
// too little, because some servers cannot read a partition until it has been written to. The zero
// value accepts any load.
type admission struct {
	timeout    time.Duration // of the first success; 0 if there has been one
	needed     int           // rejections, to end the run
	rejections int
	lastErr    string
}

// probeAdmission tries a read with one of the load's clients. The read is not recorded, and nothing is
// written. It skips the simulation, which has no access control, and an existing cluster, whose
// outages are findings.
func (r *run) probeAdmission(ctx context.Context) error {
	events := histories.EventsOf(r.nemesisOps())
	isLeaderless := slices.ContainsFunc(events.Notes, func(n histories.Noted) bool { return n.Note == histories.NoteGroup && n.Err != "" })
	_, canPromote := Can[Promoter](r.test.Cluster)
	if r.exits.supervisor == nil || isLeaderless && canPromote {
		return nil
	}
	timeout := admissionTimeout
	if mayBeElecting := isLeaderless || len(events.Groups()) == 0; mayBeElecting {
		timeout = firstLeaderTimeout
	}
	ctx, end := waits.Begin(ctx, "a client's first read")
	defer end()
	read, canRead := r.firstRead()
	for start := time.Now(); ; {
		opened, err := r.tryRead(ctx, read, canRead)
		switch timedOut := time.Since(start) >= timeout; {
		case err == nil && !canRead:
			r.admission = admission{timeout: timeout, needed: minRejections}
			return nil
		case err == nil:
			return nil
		case timedOut && !opened:
			return rejectionError(err.Error())
		case timedOut:
			r.admission = admission{timeout: timeout, needed: 1}
			return nil
		}
		waits.Explain(ctx, err.Error())
		if !Sleep(ctx, recoveryPollInterval) {
			return nil
		}
	}
}

// firstRead returns an op of the workload that has no side effects, if it has one.
func (r *run) firstRead() (histories.Op, bool) {
	if r.functions[histories.Get].ReadOnly { // registers have no final reads until they are written
		get := histories.New(histories.Invoke, 0, histories.Get)
		get.Key, get.Part = int64(len(GroupsOf(r.test.Cluster))), 0
		return get, true
	}
	reads := slices.Concat(r.test.Workload.Finals(r.test.Cluster)...)
	if len(reads) == 0 {
		return histories.Op{}, false
	}
	return reads[0].Op, r.functions[reads[0].Op.F].ReadOnly
}

// tryRead opens a client and, if canRead is set, invokes the read.
func (r *run) tryRead(ctx context.Context, read histories.Op, canRead bool) (opened bool, err error) {
	client, err := openClient(ctx, r.test.Cluster, admissionProcess)
	if err != nil {
		return false, err
	}
	defer func() { _ = closeClient(client) }() // as under load, this is no failure
	if !canRead {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, DefaultOpTimeout)
	defer cancel()
	read.Type, read.Process = histories.Invoke, admissionProcess
	if done, _ := invoke(ctx, client, r.functions[read.F], read); done.Type != histories.OK { // the load reports a faulty client
		return true, errors.New(done.Err)
	}
	return true, nil
}

// observeAdmission takes each completion of the load and its time. It returns an error once the cluster
// has rejected all ops for too long.
func (r *run) observeAdmission(done *histories.Op, elapsed time.Duration) error {
	a := &r.admission
	if a.timeout == 0 || done.Type == histories.OK || done.Type == histories.Weak {
		*a = admission{}
		return nil
	}
	a.rejections++
	if a.lastErr == "" || done.Type == histories.Fail { // a timeout says less than a rejection
		a.lastErr = cmp.Or(done.Err, a.lastErr)
	}
	if elapsed < a.timeout {
		return nil
	}
	return r.checkAdmission()
}

// checkAdmission returns an error if the cluster has rejected all ops so far, although no node crashed. A
// fault may explain that, so after one, checkFirstWrite decides.
func (r *run) checkAdmission() error {
	exits, _ := r.exits.recorded()
	if !r.admission.isRejected() || len(exits) > 0 || r.hasInjectedFault() {
		return nil
	}
	return rejectionError(r.admission.lastErr)
}

// isRejected reports whether no op of the load has succeeded, and enough have failed.
func (a *admission) isRejected() bool { return a.timeout > 0 && a.rejections >= a.needed }

func (r *run) hasInjectedFault() bool { return len(histories.EventsOf(r.nemesisOps()).Strikes) > 0 }

// firstWrite follows a run until a write succeeds. A client may be allowed to read, but not to write.
type firstWrite struct {
	succeeded  atomic.Bool // also set by the probes, which run concurrently
	rejections int         // before the first fault, up to minRejections
	lastErr    string
}

// noteWrite takes each completion of the load and of the probes.
func (r *run) noteWrite(done *histories.Op) {
	if !r.functions[done.F].ReadOnly && (done.Type == histories.OK || done.Type == histories.Weak) {
		r.firstWrite.succeeded.Store(true)
	}
}

// observeFirstWrite takes each completion of the load.
func (r *run) observeFirstWrite(done *histories.Op) {
	w := &r.firstWrite
	r.noteWrite(done)
	isCounting := r.exits.supervisor != nil && !w.succeeded.Load() && w.rejections < minRejections
	if isCounting && !r.functions[done.F].ReadOnly && !r.hasInjectedFault() {
		w.rejections, w.lastErr = w.rejections+1, done.Err
	}
}

// checkFirstWrite returns an error if the cluster has rejected all ops of the load, or all writes from before the
// first fault, and then the probes too. No time limit is needed to tell that from a slow start.
func (r *run) checkFirstWrite() error {
	w := &r.firstWrite
	switch exits, _ := r.exits.recorded(); {
	case w.succeeded.Load() || len(exits) > 0:
	case r.admission.isRejected():
		return rejectionError(cmp.Or(w.lastErr, r.admission.lastErr))
	case w.rejections >= minRejections:
		return fmt.Errorf("the cluster has started, but accepted no write in the whole run (check its access rules and settings): %s", w.lastErr)
	}
	return nil
}

func rejectionError(clientErr string) error {
	return fmt.Errorf("the cluster has started, but serves no client (check its access rules, and the client's settings): %s", clientErr)
}
