package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cli/internal/service/view"
)

// This file builds the result. All goroutines have ended by then, except for the feeder's callbacks.

// FailedResult returns the result of a test that could not run.
func FailedResult(message string) *view.Result {
	r := newResult()
	r.Error = message
	r.Worsen(judge.ExitError)
	return r
}

// newResult returns a result whose lists are not null in JSON.
func newResult() *view.Result {
	return &view.Result{Outcome: judge.NewOutcome(), Anomalies: []view.Anomaly{}, Rounds: []view.Round{}}
}

// buildResult builds the report. abortErr is the reason why the run ended early, and cleanupErr is
// the error from its cleanup. Both may be nil.
func (d *driver) buildResult(abortErr, cleanupErr error) *view.Result {
	d.noteUnusualOutputs()
	r := newResult()
	r.Seed, r.Run, r.Command, r.Guarantee = d.Cluster.Seed, d.dir.Dir(), d.Command, d.Guarantee
	r.Inputs, r.WallMS, r.Notes = len(d.inputs), d.elapsed(time.Now()).Milliseconds(), d.notes
	r.Rounds, r.Reproduce = append(r.Rounds, d.rounds...), d.Reproduce()
	for _, skipped := range d.plan[max(0, len(d.rounds)-1):] {
		r.Rounds = append(r.Rounds, view.Round{Name: skipped.name, Status: view.RoundNotRun})
	}
	for _, e := range d.events {
		r.Events = append(r.Events, view.Event{AtMS: e.at.Milliseconds(), Text: e.text})
	}
	r.Anomalies, r.Untested, r.LastLines = append(r.Anomalies, d.anomalies()...), d.gaps(), d.stallLog
	failure := slices.IndexFunc(r.Anomalies, func(a view.Anomaly) bool { return !a.Permitted })
	switch {
	case errors.As(abortErr, new(inconclusiveError)):
		r.AddUndecided(abortErr.Error())
		r.LastLines = d.procs.logTail(0)
	case errors.Is(abortErr, context.Canceled):
		r.AddUndecided("the run was interrupted")
		r.Interrupted = true
	case abortErr != nil && failure >= 0: // a later round's error does not hide a violation
		r.Error = abortErr.Error()
	case abortErr != nil:
		cleanupErr = errors.Join(abortErr, cleanupErr)
	case failure < 0:
		r.RequireRounds()
	}
	switch {
	case d.healErr != nil:
		r.Worsen(judge.ExitError)
		r.Error, r.HealError = cmp.Or(cleanupErr, d.healErr).Error(), d.healErr.Error()
	case cleanupErr != nil:
		r.Worsen(judge.ExitError)
		r.Error = cleanupErr.Error()
	case failure >= 0:
		r.Worsen(judge.ExitInvalid)
	}
	if failure >= 0 && r.Anomalies[failure].Round != baselineName {
		r.Reproduce = d.Reproduce(r.Anomalies[failure].Round)
	}
	return r
}

// messageTimeline lists the events of an input in time order.
func (d *driver) messageTimeline(e *evidence) view.Message {
	m := view.Message{ID: e.id, Round: d.rounds[e.round].Name, Outputs: e.Reports}
	if len(e.classes) > 0 {
		m.Class = slices.MinFunc(e.classes, compareSeverity)
	}
	add := func(text string, times ...time.Duration) {
		for _, at := range times {
			if at > 0 {
				m.Events = append(m.Events, view.Event{AtMS: at.Milliseconds(), Text: text})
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
	slices.SortStableFunc(m.Events, func(a, b view.Event) int { return cmp.Compare(a.AtMS, b.AtMS) })
	return m
}
