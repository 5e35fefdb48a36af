package ownclient

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// A server may keep the connection of a write that timed out: PostgreSQL does until a standby confirms the
// commit. So after maxUnanswered such writes, a node gets the next ones at growing intervals, until it
// acknowledges one. That allows about 35 in 30 s, and 70 in 2 minutes.
const (
	maxUnanswered    = 10
	gapPerUnanswered = 50 * time.Millisecond
)

// errNotSent is returned for a write that this limit keeps from a node. It says nothing about the server.
var errNotSent = harness.WithCode(errors.New("not sent"), histories.CodeNotSent)

// writeTracker follows the writes that all clients send to one node. It is safe for concurrent use.
type writeTracker struct {
	mu         sync.Mutex // guards the fields below
	lastAcked  time.Time  // when the latest acknowledged write was sent
	lastFailed time.Time  // when a write last ended with an error
	unanswered int        // writes that timed out since the last acknowledgement
	nextWrite  time.Time
}

// admit returns an error if the node must not get a write yet.
func (w *writeTracker) admit(now time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.unanswered < maxUnanswered {
		return nil
	}
	if now.Before(w.nextWrite) {
		return notApplied(fmt.Errorf("%w, because the node has left %d writes unanswered", errNotSent, w.unanswered))
	}
	w.nextWrite = now.Add(time.Duration(w.unanswered) * gapPerUnanswered)
	return nil
}

// complete takes the result of an admitted write.
func (w *writeTracker) complete(sent time.Time, err error, timedOut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.lastFailed = time.Now()
	}
	switch {
	case err == nil:
		w.unanswered = 0
		if sent.After(w.lastAcked) { // a deposed leader's response may arrive late
			w.lastAcked = sent
		}
	case timedOut && !errors.Is(err, harness.ErrNotApplied):
		w.unanswered++
	case !timedOut:
		w.nextWrite = time.Time{} // the write holds no connection
	}
}

func (w *writeTracker) lastFailure() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lastFailed
}

func (w *writeTracker) lastWrite() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lastAcked
}
