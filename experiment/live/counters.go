// The totals of a run.

package live

import (
	"sync"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// minOutage is the shortest outage that counts as unavailable time.
const minOutage = time.Second

// Totals are the counts of a whole run.
type Totals struct {
	Sends histories.OpCounts
	// Acknowledged, Lost, Duplicated and Unverified count messages. An unverified message was
	// acknowledged, but could not be checked.
	Acknowledged, Lost, Duplicated, Unverified int64
	// Unavailable is the time during which any partition had an outage of at least minOutage.
	Unavailable time.Duration
}

// Counters counts the operations and anomalies of a run. It is safe for concurrent use.
type Counters struct {
	// Acknowledged is called with the latency of each acknowledged send. It may be nil, and must be
	// set before the run.
	Acknowledged func(latency time.Duration)

	mu                  sync.Mutex // guards the rest
	totals              Totals
	anomalies           map[checker.Class]int64
	lastCheck, lastLoss time.Time
	sendStarts          map[int]time.Duration   // start times of the in-flight sends, by client
	unackedSince        map[int32]time.Duration // by partition: the first send since the last acknowledgement
	readOutages         *ReadOutages
	countedUntil        time.Duration // Totals.Unavailable is complete up to this time
	disconnectedSince   time.Time     // zero unless the run is unable to connect
	loadEnded           bool
}

// NewCounters returns counters that are all zero.
func NewCounters() *Counters {
	return &Counters{
		anomalies: make(map[checker.Class]int64), lastCheck: time.Now(), readOutages: NewReadOutages(),
		sendStarts: make(map[int]time.Duration), unackedSince: make(map[int32]time.Duration),
	}
}

// BeginOutage counts the time from since until EndOutage as unavailable. It is for periods in which
// the run cannot connect, so that no client operations reveal the outage.
func (c *Counters) BeginOutage(since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disconnectedSince = since
}

// EndOutage ends the outage that BeginOutage started.
func (c *Counters) EndOutage() {
	c.mu.Lock()
	defer c.mu.Unlock()
	length := time.Since(c.disconnectedSince)
	c.totals.Unavailable += length
	c.disconnectedSince = time.Time{}
	if len(c.unackedSince) > 0 { // the outage of a lost topic continues, and must not count this time again
		c.countedUntil += length
	}
}

// Totals returns the counts so far.
func (c *Counters) Totals() Totals {
	c.mu.Lock()
	defer c.mu.Unlock()
	totals := c.totals
	if !c.disconnectedSince.IsZero() {
		totals.Unavailable += time.Since(c.disconnectedSince)
	}
	return totals
}

// CountAnomalies adds the anomalies of one class that a periodic check has found.
func (c *Counters) CountAnomalies(a *judge.AnomalySummary) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.anomalies[a.Class] += a.Count
	switch a.Class {
	case checker.LostWrite:
		c.totals.Lost += a.Count
		c.lastLoss = time.Now()
	case checker.Duplicate:
		c.totals.Duplicated += a.Count
	}
}

// Anomalies returns the count of one class.
func (c *Counters) Anomalies(class checker.Class) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.anomalies[class]
}

// LastLoss returns when a loss was last found, or the zero time.
func (c *Counters) LastLoss() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastLoss
}

// LastCheck returns when all partitions were last checked, or else when the run began.
func (c *Counters) LastCheck() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastCheck
}

func (c *Counters) markChecked() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastCheck = time.Now()
}

// AddUnverified counts n acknowledged messages that could not be checked.
func (c *Counters) AddUnverified(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.totals.Unverified += int64(n)
}

// observe updates the counters with the next operation of the history.
func (c *Counters) observe(op *histories.Op) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Duration(op.Time)
	if !c.loadEnded {
		c.extendOutages(op)
	}
	c.loadEnded = c.loadEnded && op.Index > 0 // index 0: the workload has restarted on a new topic
	c.loadEnded = c.loadEnded || op.F == histories.Note && op.Fault == histories.NoteLoad
	if op.F != histories.Send {
		return
	}
	if op.Type == histories.Invoke {
		c.sendStarts[op.Process] = now
		if _, waiting := c.unackedSince[op.Part]; !waiting && op.Acks != histories.AcksNone {
			c.unackedSince[op.Part] = now
		}
		return
	}
	c.totals.Sends.Count(op.Type)
	if op.Type == histories.OK {
		c.totals.Acknowledged += int64(max(1, len(op.Msgs)))
		if c.Acknowledged != nil {
			c.Acknowledged(now - c.sendStarts[op.Process])
		}
		delete(c.unackedSince, op.Part)
	}
	delete(c.sendStarts, op.Process)
}

// extendOutages counts the current outages up to an operation.
func (c *Counters) extendOutages(op *histories.Op) {
	now := time.Duration(op.Time)
	oldest, failed := c.readOutages.Observe(op)
	if !failed {
		oldest = now
	}
	for _, since := range c.unackedSince {
		oldest = min(oldest, since)
	}
	if now-oldest >= minOutage {
		c.totals.Unavailable += now - max(oldest, c.countedUntil)
		c.countedUntil = now
	}
}
