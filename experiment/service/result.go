package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/report"
)

// This file builds the result. All goroutines have ended by then, except for the feeder's callbacks.

// maxListedIDs limits the IDs of one anomaly in the result. The messages file has all.
const maxListedIDs = 100

// FailedResult returns the result of a test that could not run.
func FailedResult(message string) *report.Service {
	r := newResult()
	r.Verdict, r.Exit, r.Error = judge.VerdictName(judge.ExitError), judge.ExitError, message
	return r
}

// newResult returns a result whose lists are not null in JSON.
func newResult() *report.Service {
	return &report.Service{Unknown: []string{}, Anomalies: []report.ServiceAnomaly{}, Rounds: []report.ServiceRound{}}
}

// buildResult builds the report. abortErr is the reason why the run ended early, and cleanupErr is
// the error from its cleanup. Both may be nil.
func (d *driver) buildResult(abortErr, cleanupErr error) *report.Service {
	r := newResult()
	r.Seed, r.Run, r.Command, r.Guarantee = d.Cluster.Seed, d.dir.Dir(), d.Command, d.Guarantee
	r.Inputs, r.WallMS, r.Notes = len(d.inputs), d.elapsed(time.Now()).Milliseconds(), d.notes
	r.Rounds, r.Reproduce = append(r.Rounds, d.rounds...), d.Reproduce()
	for _, skipped := range d.plan[max(0, len(d.rounds)-1):] {
		r.Rounds = append(r.Rounds, report.ServiceRound{Name: skipped.name, Status: report.RoundNotRun})
	}
	for _, e := range d.events {
		r.Events = append(r.Events, report.ServiceEvent{AtMS: e.at.Milliseconds(), Text: e.text})
	}
	if len(d.rounds) > 1 || abortErr == nil {
		r.Anomalies = append(r.Anomalies, d.anomalies()...)
	}
	tested := func(r report.ServiceRound) bool {
		return r.Status == report.RoundFired || r.Status == report.RoundAvoided
	}
	failure := slices.IndexFunc(r.Anomalies, func(a report.ServiceAnomaly) bool { return !a.Permitted })
	switch {
	case errors.As(abortErr, new(inconclusiveError)):
		r.Unknown, r.LastLines = []string{abortErr.Error()}, d.procs.logTail(0)
	case errors.Is(abortErr, context.Canceled):
		r.Unknown, r.Interrupted = []string{"the run was interrupted"}, true
	case abortErr != nil:
		cleanupErr = errors.Join(abortErr, cleanupErr)
	case failure < 0 && !slices.ContainsFunc(r.Rounds, tested):
		r.Unknown = []string{"no fault fired"}
	}
	switch {
	case cleanupErr != nil:
		r.Exit, r.Error = judge.ExitError, cleanupErr.Error()
	case failure >= 0:
		r.Exit = judge.ExitInvalid
	case len(r.Unknown) > 0:
		r.Exit = judge.ExitUnknown
	}
	if failure >= 0 && r.Anomalies[failure].Round != baselineName {
		r.Reproduce = d.Reproduce(r.Anomalies[failure].Round)
	}
	switch d.outcome {
	case stalled:
		r.LastLines = d.procs.logTail(0)
	case lost:
		r.Notes = append(r.Notes, fmt.Sprintf("assay waited %v for the missing output, and then stopped the service. "+
			"If it retries later from its own storage, raise --grace.", d.gracePeriod().Round(time.Second/10)))
	}
	r.Verdict = judge.VerdictName(r.Exit)
	return r
}

func (d *driver) collectEvidence() []evidence {
	ids := d.inputIDs()
	all := make([]evidence, len(ids))
	for i, history := range d.cluster.DeliveryHistories(d.In, ids) {
		all[i] = evidence{input: d.inputs[i], history: history, reached: d.outputs.reachedDestinations(i + 1)}
		all[i].isOvertaken = d.isOvertaken(d.inputs[i])
		if i < len(d.deliveries) {
			all[i].Delivery = d.deliveries[i]
		}
	}
	return all
}

// anomalyClass returns an input's anomaly class, or "". A loss cannot be confirmed during a stall.
func (d *driver) anomalyClass(e *evidence) report.ServiceClass {
	switch {
	case e.State == testcluster.Aborted && e.Reports > 0:
		return report.ServiceAbortedProcessed
	case e.State == testcluster.Handled && e.Reports > 1:
		return report.ServiceDuplicated
	case e.State == testcluster.Unhandled && d.outcome == lost:
		return report.ServiceLost
	case (e.State == testcluster.Pending || e.State == testcluster.Unhandled) && d.outcome == stalled:
		return report.ServiceStalled
	}
	return ""
}

// anomalies returns one anomaly for each class that occurred, the most severe first.
func (d *driver) anomalies() (all []report.ServiceAnomaly) {
	inputs, x := d.collectEvidence(), d.newExplainer()
	for _, kind := range []struct {
		class   report.ServiceClass
		explain func(*evidence) (cause, string)
	}{
		{report.ServiceLost, x.explainLoss}, {report.ServiceAbortedProcessed, x.explainAborted},
		{report.ServiceStalled, x.explainStall}, {report.ServiceDuplicated, x.explainDuplicate},
	} {
		a := report.ServiceAnomaly{
			Class:     kind.class,
			Permitted: kind.class == report.ServiceDuplicated && d.Guarantee == AtLeastOnce,
		}
		primary := cause(len(advice))
		for i := range inputs {
			e := &inputs[i]
			if d.anomalyClass(e) != kind.class {
				continue
			}
			a.Count++
			if len(a.IDs) < maxListedIDs {
				a.IDs = append(a.IDs, e.id)
			}
			if c, story := kind.explain(e); c < primary {
				primary, a.Example, a.Story, a.Round = c, e.id, story, d.causingRound(e)
			}
		}
		if a.Count > 0 {
			a.Cause, a.Remedy = advice[primary].name, advice[primary].remedy
			all = append(all, a)
		}
	}
	return all
}

// causingRound returns the name of the round that caused an input's anomaly. A round is the phase
// of the test that injects one kind of fault.
func (d *driver) causingRound(e *evidence) string {
	if e.aborted {
		return d.rounds[e.round].Name
	}
	at := d.confirmedAt
	if e.Reports > 1 {
		at = e.history.Reported[1]
	}
	for _, r := range slices.Backward(d.rounds) {
		if r.Inputs > 0 && r.StartMS <= at.Milliseconds() {
			return r.Name
		}
	}
	return baselineName
}

// messageTimeline lists the events of an input in time order.
func (d *driver) messageTimeline(e *evidence) report.ServiceMessage {
	m := report.ServiceMessage{ID: e.id, Round: d.rounds[e.round].Name, Class: d.anomalyClass(e), Outputs: e.Reports}
	add := func(text string, times ...time.Duration) {
		for _, at := range times {
			if at > 0 {
				m.Events = append(m.Events, report.ServiceEvent{AtMS: at.Milliseconds(), Text: text})
			}
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	sent := fmt.Sprintf("sent to %s/%d, offset %d", d.In, e.partition, e.offset)
	if e.aborted {
		sent += ", in a transaction that was then aborted"
	}
	add(sent, slices.Min(append([]time.Duration{e.history.Acknowledged}, e.history.Fetched...))) // a fetch can precede the acknowledgement
	add("fetched", e.history.Fetched...)
	for _, a := range e.attempts {
		add("its output to "+a.topic+" "+a.describeOutcome(), d.elapsed(a.sent))
	}
	add("its offset was committed", e.history.Committed)
	add("assay saw an output", e.history.Reported...)
	slices.SortStableFunc(m.Events, func(a, b report.ServiceEvent) int { return cmp.Compare(a.AtMS, b.AtMS) })
	return m
}

func (d *driver) newExplainer() *explainer {
	first := d.procs.instances[0]
	return &explainer{
		started: d.cluster.Started(), events: d.eventsSoFar(), confirmedAt: d.confirmedAt, stallTimeout: d.stallTimeout(),
		roundStart: time.Duration(d.rounds[len(d.rounds)-1].StartMS) * time.Millisecond, exits: first.exits, lastExit: first.lastExit,
	}
}

func (d *driver) isOvertaken(in *input) bool {
	for _, last := range slices.Backward(d.inputs) {
		if last.partition == in.partition {
			return last.outputs > 0
		}
	}
	return false
}
