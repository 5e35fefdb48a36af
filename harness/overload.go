package harness

import (
	"time"

	"github.com/assay-project/assay/histories"
)

// This file records when the test machine is too busy for a correct cluster to meet its timeouts.

const (
	// overloadedThreadsPerCPU leaves each thread a tenth of a CPU. A cluster whose own bug makes it spin
	// usually stays below that, so its stall is still a violation.
	overloadedThreadsPerCPU = 10
	// A period's load is the mean of its samples.
	overloadSamples, overloadSampleInterval = 8, 250 * time.Millisecond
)

// recordOverload records a histories.NoteOverload after each period of overload, until stopped is closed.
func (r *run) recordOverload(stopped <-chan struct{}) error {
	for {
		began, sum := r.test.Recorder.Now(), 0.0
		for range overloadSamples {
			select {
			case <-stopped:
				return nil
			case <-time.After(overloadSampleInterval):
				sum += r.test.RunnableThreadsPerCPU()
			}
		}
		if sum/overloadSamples < overloadedThreadsPerCPU {
			continue
		}
		op := histories.NewNote(histories.NoteOverload)
		op.Event = &histories.Event{Age: r.test.Recorder.Now() - began}
		if err := r.recordNote(op); err != nil {
			return err
		}
	}
}

// watchOverload runs recordOverload until stop is called.
func (r *run) watchOverload() (stop func() error) {
	if r.test.RunnableThreadsPerCPU == nil {
		return func() error { return nil }
	}
	return inBackground("measuring the machine's load", r.recordOverload)
}
