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
func (m *Counters) BeginOutage(since time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.disconnectedSince = since
}

// EndOutage ends the outage that BeginOutage started.
func (m *Counters) EndOutage() {
	m.mu.Lock()
	defer m.mu.Unlock()
	length := time.Since(m.disconnectedSince)
	m.totals.Unavailable += length
	m.disconnectedSince = time.Time{}
	if len(m.unackedSince) > 0 { // the outage of a lost topic continues, and must not count this time again
		m.countedUntil += length
	}
}

// Totals returns the counts so far.
func (m *Counters) Totals() Totals {
	m.mu.Lock()
	defer m.mu.Unlock()
	totals := m.totals
	if !m.disconnectedSince.IsZero() {
		totals.Unavailable += time.Since(m.disconnectedSince)
	}
	return totals
}

// CountAnomalies adds the anomalies of one class that a periodic check has found.
func (m *Counters) CountAnomalies(a *judge.AnomalySummary) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.anomalies[a.Class] += a.Count
	switch a.Class {
	case checker.LostWrite:
		m.totals.Lost += a.Count
		m.lastLoss = time.Now()
	case checker.Duplicate:
		m.totals.Duplicated += a.Count
	}
}

// Anomalies returns the count of one class.
func (m *Counters) Anomalies(class checker.Class) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.anomalies[class]
}

// LastLoss returns when a loss was last found, or the zero time.
func (m *Counters) LastLoss() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lastLoss
}

// LastCheck returns when all partitions were last checked, or else when the run began.
func (m *Counters) LastCheck() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lastCheck
}

func (m *Counters) markChecked() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastCheck = time.Now()
}

// AddUnverified counts n acknowledged messages that could not be checked.
func (m *Counters) AddUnverified(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.totals.Unverified += int64(n)
}

// observe updates the counters with the next operation of the history.
func (m *Counters) observe(op *histories.Op) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Duration(op.Time)
	if !m.loadEnded {
		m.extendOutages(op)
	}
	m.loadEnded = m.loadEnded && op.Index > 0 // index 0: the workload has restarted on a new topic
	m.loadEnded = m.loadEnded || op.F == histories.Note && op.Fault == histories.NoteLoad
	if op.F != histories.Send {
		return
	}
	if op.Type == histories.Invoke {
		m.sendStarts[op.Process] = now
		if _, waiting := m.unackedSince[op.Part]; !waiting && op.Acks != histories.AcksNone {
			m.unackedSince[op.Part] = now
		}
		return
	}
	m.totals.Sends.Count(op.Type)
	if op.Type == histories.OK {
		m.totals.Acknowledged += int64(max(1, len(op.Msgs)))
		if m.Acknowledged != nil {
			m.Acknowledged(now - m.sendStarts[op.Process])
		}
		delete(m.unackedSince, op.Part)
	}
	delete(m.sendStarts, op.Process)
}

// extendOutages counts the current outages up to an operation.
func (m *Counters) extendOutages(op *histories.Op) {
	now := time.Duration(op.Time)
	oldest, failed := m.readOutages.Observe(op)
	if !failed {
		oldest = now
	}
	for _, since := range m.unackedSince {
		oldest = min(oldest, since)
	}
	if now-oldest >= minOutage {
		m.totals.Unavailable += now - max(oldest, m.countedUntil)
		m.countedUntil = now
	}
}
