package service

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/cluster/testcluster"
)

// This file has the faults that affect messages instead of processes. An input is a message that
// the service consumes, and an output is one that it produces. Most faults install a hook, which
// the proxy in front of the brokers calls for each Produce request and offset commit.

const reasonNoOutput = "the service sent no output that awaits a response"

// isMainOutput reports whether r produces to a regular output topic, as opposed to a dead-letter
// topic.
func (d *driver) isMainOutput(r *request) bool {
	return r.output != nil && slices.Contains(d.profile.topics, r.output.topic)
}

// withholdOutput blocks one producer connection, and kills the service when it commits past the blocked
// output, or after two commit intervals.
func (d *driver) withholdOutput(p *process) (view.RoundStatus, string) {
	var withheld atomic.Bool
	held, discard := context.WithCancel(d.ctx)
	defer discard()
	go func() { // the proxy notices a disconnect only after the hook has returned
		select {
		case <-p.Exited():
			discard()
		case <-held.Done():
		}
	}()
	defer d.installHook(func(r *request) testcluster.Decision {
		switch {
		case d.isMainOutput(r) && !withheld.Swap(true):
			d.recordEvent(faultEvent, "the network began to withhold output for %s", r.node)
			<-held.Done()
			return testcluster.Decision{DropRequest: true}
		case r.output == nil && withheld.Load() && len(d.unwrittenInputs(r)) > 0:
			return d.killAfterRequest(p, atEarlyCommit)
		}
		return testcluster.Decision{}
	})()
	if !d.await(d.triggerTimeout(), withheld.Load) {
		return view.RoundNotFired, reasonNoOutput
	}
	d.await(time.Second+2*d.profile.commitDelay, func() bool { return held.Err() != nil })
	d.procs.kill(p, "while its output was withheld")
	return view.RoundFired, ""
}

func (d *driver) rejectOutputOnce(p *process) (view.RoundStatus, string) {
	d.fault.rejectedProcess = p
	return d.rejectOutput(kerr.InvalidRecord, 1)
}

func (d *driver) rejectOutputRepeatedly(p *process) (view.RoundStatus, string) {
	d.fault.rejectedProcess = p
	return d.rejectOutput(kerr.InvalidRecord, 3)
}

// rejectDeadLetter rejects output until the service turns to a dead-letter topic, and rejects that too.
func (d *driver) rejectDeadLetter(p *process) (view.RoundStatus, string) {
	var rejected, rejectedMain atomic.Bool
	d.fault.rejectedProcess = p
	d.recordEvent(faultEvent, "the brokers began to reject all output with INVALID_RECORD")
	defer d.installHook(func(r *request) testcluster.Decision {
		if r.output == nil || r.output.acks == 0 || rejected.Load() {
			return testcluster.Decision{}
		}
		if d.isMainOutput(r) {
			rejectedMain.Store(true)
		} else {
			rejected.Store(true)
		}
		return testcluster.Decision{Reject: kerr.InvalidRecord.Code, RejectTopic: r.output.topic}
	})()
	d.await(d.triggerTimeout(), func() bool { return rejected.Load() || p.reaped.Load() })
	hasStopped := p.reaped.Load() || d.cluster.Connections() == 0
	if rejectedMain.Load() && !rejected.Load() && hasStopped {
		return view.RoundAvoided, "the service stopped instead of sending a dead letter"
	}
	return firedIf(rejected.Load(), "the service sent no dead letter that awaits a response")
}

func (d *driver) failOutputRetriably(*process) (view.RoundStatus, string) {
	return d.rejectOutput(kerr.NotEnoughReplicas, 3)
}

func (d *driver) rejectOutput(kafkaErr *kerr.Error, times int64) (view.RoundStatus, string) {
	return d.interceptOutputs(testcluster.Decision{Reject: kafkaErr.Code}, times, "rejected output with "+kafkaErr.Message)
}

func (d *driver) dropAcknowledgement(*process) (view.RoundStatus, string) {
	return d.interceptOutputs(testcluster.Decision{DropResponse: true}, 1, "stored output, but its response was lost")
}

// interceptOutputs applies a decision to the next outputs. It stops early if the service shuts
// down.
func (d *driver) interceptOutputs(decision testcluster.Decision, times int64, description string) (view.RoundStatus, string) {
	var seen atomic.Int64
	defer d.installHook(func(r *request) testcluster.Decision {
		if !d.isMainOutput(r) || r.output.acks == 0 || seen.Add(1) > times {
			return testcluster.Decision{}
		}
		d.recordEvent(faultEvent, "%s %s", r.node, description)
		scoped := decision
		scoped.RejectTopic = r.output.topic
		return scoped
	})()
	d.await(d.triggerTimeout(), func() bool { return seen.Load() >= times || seen.Load() > 0 && d.cluster.Connections() == 0 })
	return firedIf(seen.Load() > 0, reasonNoOutput)
}

// abortInput alternates aborted and committed transactions. Both leave gaps in the offsets.
func (d *driver) abortInput(*process) (view.RoundStatus, string) {
	d.recordEvent(faultEvent, "the input's producer began to abort every second transaction")
	for range 3 {
		d.sendTransaction(kgo.TryAbort)
		d.sendTransaction(kgo.TryCommit)
	}
	return view.RoundFired, ""
}
