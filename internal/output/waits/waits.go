// Package waits tracks what a run is waiting for, so that a long wait can be reported and an
// interrupted run can name it. The tracker travels in the context. Without one, Begin and Explain
// do nothing.
package waits

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// A wait is reported when it has lasted for firstReport, and then after each reportInterval.
const firstReport, reportInterval = 10 * time.Second, 30 * time.Second

// Tracker holds the open waits of one run. It is safe for concurrent use.
type Tracker struct {
	interrupted func() bool

	mu      sync.Mutex // guards the rest and the fields of each wait; never held while blocking
	open    []*wait
	aborted string
}

type wait struct {
	subject, reason   string
	began, nextReport time.Time
}

func (w *wait) String() string {
	if w.reason == "" {
		return w.subject
	}
	return w.subject + ": " + strings.ReplaceAll(w.reason, "\n", "; ")
}

type (
	trackerKey struct{}
	waitKey    struct{}
)

// Track returns a context with a new Tracker. The end of ctx interrupts the run.
func Track(ctx context.Context) (context.Context, *Tracker) {
	t := &Tracker{interrupted: func() bool { return ctx.Err() != nil }}
	return context.WithValue(ctx, trackerKey{}, t), t
}

// Begin registers a wait that lasts until end is called. subject completes the phrase "waiting
// for".
func Begin(ctx context.Context, subject string) (_ context.Context, end func()) {
	t, ok := ctx.Value(trackerKey{}).(*Tracker)
	if !ok {
		return ctx, func() {}
	}
	w := &wait{subject: subject, began: time.Now(), nextReport: time.Now().Add(firstReport)}
	cleanup := t.interrupted()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open = append(t.open, w)
	return context.WithValue(ctx, waitKey{}, w), func() { t.end(w, !cleanup && t.interrupted()) }
}

func (t *Tracker) end(w *wait, aborted bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open = slices.DeleteFunc(t.open, func(other *wait) bool { return other == w })
	if aborted && t.aborted == "" {
		t.aborted = w.String()
	}
}

// Explain records why the innermost wait of ctx is still pending. It does nothing once ctx is done,
// because errors then only describe the cancellation.
func Explain(ctx context.Context, reason string) {
	w, ok := ctx.Value(waitKey{}).(*wait)
	if !ok || ctx.Err() != nil {
		return
	}
	t := ctx.Value(trackerKey{}).(*Tracker) // Begin found it
	t.mu.Lock()
	defer t.mu.Unlock()
	w.reason = reason
}

// Aborted describes the wait during which the run was interrupted. It is empty if there was none.
func (t *Tracker) Aborted() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.aborted
}

// Report calls emit with a line about each long wait, from one goroutine, until stop returns.
func (t *Tracker) Report(emit func(line string)) (stop func()) {
	var reporter sync.WaitGroup
	stopped := make(chan struct{})
	reporter.Go(func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for {
			select {
			case <-stopped:
				return
			case now := <-ticker.C:
				for _, line := range t.dueLines(now) {
					emit(line)
				}
			}
		}
	})
	return func() {
		close(stopped)
		reporter.Wait()
	}
}

func (t *Tracker) dueLines(now time.Time) (lines []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.open {
		if !now.Before(w.nextReport) {
			w.nextReport = now.Add(reportInterval)
			lines = append(lines, fmt.Sprintf("waiting (%v) for %s", now.Sub(w.began).Truncate(time.Second), w))
		}
	}
	return lines
}
