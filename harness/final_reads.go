package harness

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// Retry timing of final reads. The backoff doubles after each attempt.
const (
	minFinalBackoff = 250 * time.Millisecond
	maxFinalBackoff = 2 * time.Second
	attemptTimeout  = 10 * time.Second
)

// runFinalReads reads the workload's data back at the end of the run. The reads come in stages,
// such as all partitions and then all replicas, which run one after another. Each read uses a new
// process (logical client) and may take several requests. A read that does not finish within
// finalTimeout stays incomplete in the history, where the checkers detect it.
func (r *run) runFinalReads(ctx context.Context) error {
	ctx, end := waits.Begin(ctx, "the final reads")
	defer end()
	stages := r.test.Workload.Finals(r.test.Cluster)
	for _, reads := range stages {
		for i := range reads {
			op := &reads[i].Op
			if _, ok := r.functions[op.F]; !ok {
				return undeclaredFunctionError(r.test.Workload, op.F)
			}
			op.Type, op.Process = histories.Invoke, r.nextProcess
			r.nextProcess++
		}
	}
	for _, reads := range stages {
		r.endOffsets.stageStart = time.Now()
		if err := r.readAll(ctx, reads, nil); err != nil {
			return err
		}
	}
	return nil
}

// probeFactory returns a new probe for a partition, to replace one whose write cannot be retried. A
// probe tests availability by writing a value and reading it back.
type probeFactory func(part int32) FinalRead

// readAll performs the reads of one stage, at most Test.Clients at a time. newProbe is nil unless
// the reads are probes.
func (r *run) readAll(ctx context.Context, reads []FinalRead, newProbe probeFactory) error {
	errs := make([]error, len(reads))
	slots := make(chan struct{}, r.test.Clients)
	var wg sync.WaitGroup
	for i, read := range reads {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			defer Guard("the final read of process "+strconv.Itoa(read.Op.Process), &errs[i])
			errs[i] = r.readOne(ctx, read, newProbe)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// finalReader is the state of a final read or probe in progress.
type finalReader struct {
	*run
	FinalRead
	newProbe     probeFactory
	client       Client
	highestEnd   int64     // the highest end offset in the lagging responses; see rejectLaggingRead
	lastProgress time.Time // when highestEnd last advanced; zero before the first lagging response

	failures     int       // consecutive unsuccessful steps
	lastResponse time.Time // the last successful step, or the start
}

// readOne runs one final read or probe to completion, with retries.
func (r *run) readOne(ctx context.Context, read FinalRead, newProbe probeFactory) error {
	limit := finalTimeout + 2*r.test.Settle
	ctx, cancel := context.WithTimeout(ctx, limit+read.ExtraTime)
	defer cancel()
	fr := &finalReader{run: r, FinalRead: read, newProbe: newProbe, lastResponse: time.Now()}
	defer fr.close()
	backoff := minFinalBackoff
	for ctx.Err() == nil && !r.isClusterDown() {
		var err error
		if fr.client == nil {
			fr.client, err = openClient(ctx, r.test.Cluster, fr.Op.Process)
		}
		if err == nil {
			var done, progressed bool
			if done, progressed, err = fr.step(ctx); done || err != nil {
				return err
			}
			if progressed {
				backoff = minFinalBackoff
				continue
			}
		}
		if fr.shouldGiveUp() || time.Since(fr.lastResponse) >= limit || !Sleep(ctx, backoff) {
			return nil
		}
		backoff = min(2*backoff, maxFinalBackoff)
	}
	return nil
}

func (fr *finalReader) close() {
	if fr.client == nil {
		return
	}
	if err := closeClient(fr.client); err != nil {
		fr.test.Logger.Debug("closing a client", "process", fr.Op.Process, "err", err)
	}
	fr.client = nil
}

// step sends one request, and sets fr.Op to the next one. done means that the read is complete or
// the process cannot continue. progressed means that the next request differs from this one. err is
// a harness error.
func (fr *finalReader) step(ctx context.Context) (done, progressed bool, err error) {
	f, ok := fr.functions[fr.Op.F]
	if !ok {
		return true, false, undeclaredFunctionError(fr.test.Workload, fr.Op.F)
	}
	invoked, err := fr.test.Recorder.Record(fr.Op)
	if err != nil {
		return true, false, err
	}
	actx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	got, harnessErr := invoke(actx, fr.client, f, invoked)
	fr.noteWrite(&got)
	fr.failures++
	if isFinalResponse(&got) {
		fr.failures, fr.lastResponse = 0, time.Now()
	}
	if got, err = fr.test.Recorder.Record(fr.rejectLaggingRead(f, invoked, got)); err != nil || harnessErr != nil {
		return true, false, errors.Join(err, harnessErr)
	}
	if !isFinalResponse(&got) {
		step := got.F
		if _, isQueue := fr.functions[histories.Dequeue]; !isQueue {
			step += fmt.Sprint(" of partition ", got.Part)
		}
		waits.Explain(ctx, step+": "+got.Err)
		if fr.Failed != nil {
			next, done := fr.Failed(fr.Op, got)
			if done {
				return true, false, nil
			}
			next.Type, next.Process = histories.Invoke, fr.Op.Process
			fr.Op = next
		}
		return !fr.maybeRestartProbe(f) && got.Type == histories.Info, false, nil
	}
	if fr.Next == nil {
		return true, true, nil
	}
	next, done := fr.Next(fr.Op, got)
	next.Type, next.Process = histories.Invoke, fr.Op.Process
	progressed = !sameRequest(&next, &fr.Op)
	fr.Op = next
	return done, progressed, nil
}

// isFinalResponse reports whether a read can continue after a step. A weak dequeue has delivered its
// message, and some protocols confirm no removal at all.
func isFinalResponse(op *histories.Op) bool {
	return op.Type == histories.OK || op.Type == histories.Weak && op.F == histories.Dequeue
}

// maybeRestartProbe starts a new probe under a new process, because a step with side effects cannot
// be retried. It returns false and does nothing for a final read or a read-only step.
func (fr *finalReader) maybeRestartProbe(f Function) bool {
	if fr.newProbe == nil || f.ReadOnly {
		return false
	}
	read := fr.newProbe(fr.Op.Part)
	fr.close()
	fr.FinalRead = read
	return true
}

// sameRequest reports whether two ops have the same function and arguments.
func sameRequest(a, b *histories.Op) bool {
	return a.F == b.F && a.Node == b.Node && a.Part == b.Part && a.Key == b.Key && a.Value == b.Value && a.From == b.From
}

// counted returns a read that increments finished when it has reached its end.
func (read FinalRead) counted(finished *atomic.Int64) FinalRead {
	step := read.Next
	read.Next = func(req, resp histories.Op) (next histories.Op, done bool) {
		if next, done = req, true; step != nil {
			next, done = step(req, resp)
		}
		if done {
			finished.Add(1)
		}
		return next, done
	}
	return read
}
