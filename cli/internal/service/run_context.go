package service

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/histories"
)

// runContext is what the driver and the supervisor share.
type runContext struct {
	cluster *testcluster.Cluster
	dir     *histories.Run
	// Once ctx has ended, all waits return false at once. Its cause is the reason.
	ctx   context.Context
	abort context.CancelCauseFunc
	notes []string // belongs to the driving goroutine

	eventsMu sync.Mutex
	events   []event
}

// inconclusiveError aborts a run with the verdict UNKNOWN.
type inconclusiveError string

func (reason inconclusiveError) Error() string { return string(reason) }

// eventKind classifies the events that anomaly explanations refer to.
type eventKind int

const (
	otherEvent eventKind = iota
	faultEvent           // a fault other than a signal that ends the service
	killEvent
	terminateEvent
	exitEvent // the service exited without being asked to
)

// event is something that happened to the service or the cluster.
type event struct {
	at   time.Duration
	kind eventKind
	text string
}

func (c *runContext) recordEvent(kind eventKind, format string, args ...any) {
	c.eventsMu.Lock()
	defer c.eventsMu.Unlock()
	c.events = append(c.events, event{c.elapsed(time.Now()), kind, fmt.Sprintf(format, args...)})
}

// addNote adds a remark to the result.
func (c *runContext) addNote(text string) {
	c.notes = appendUnique(c.notes, text)
}

// abortOnError aborts the run if err is not nil. It returns true if the run is still active.
func (c *runContext) abortOnError(err error) bool {
	if err != nil {
		c.abort(err)
	}
	return c.ctx.Err() == nil
}

// elapsed converts a time to the duration since the cluster started, which is how the cluster
// timestamps deliveries.
func (c *runContext) elapsed(at time.Time) time.Duration { return at.Sub(c.cluster.Started()) }

func (c *runContext) eventsSoFar() []event {
	c.eventsMu.Lock()
	defer c.eventsMu.Unlock()
	return slices.Clone(c.events)
}
