// Detects read outages, and announces read and write outages.

package live

import (
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/histories"
)

const (
	// maxPollGap is the longest time without a poll across which two failures are one outage.
	maxPollGap = 5 * time.Second
	// minAnnouncedOutage is how long an outage must last before it is announced.
	minAnnouncedOutage = 5 * time.Second
)

// ReadOutages finds the periods in which every poll of a partition fails. A successful poll may
// wait for messages, so its latency does not count as an outage.
type ReadOutages struct {
	pollStarts  map[int]time.Duration   // start times of the in-flight polls, by client
	lastSuccess map[int32]time.Duration // by partition: the last successful poll
	failing     map[int32]period        // by partition: the failed polls since then
}

type period struct{ from, to time.Duration }

// NewReadOutages returns a ReadOutages for the start of a history.
func NewReadOutages() *ReadOutages {
	return &ReadOutages{
		pollStarts: make(map[int]time.Duration), lastSuccess: make(map[int32]time.Duration), failing: make(map[int32]period),
	}
}

// Observe records the next operation. If it is a failed poll, Observe returns the start of its outage.
func (o *ReadOutages) Observe(op *histories.Op) (since time.Duration, failed bool) {
	if op.F != histories.Poll {
		return 0, false
	}
	now, invoked := time.Duration(op.Time), o.pollStarts[op.Process]
	delete(o.pollStarts, op.Process)
	switch {
	case op.Type == histories.Invoke:
		o.pollStarts[op.Process] = now
	case op.Type == histories.OK:
		o.lastSuccess[op.Part] = now
		delete(o.failing, op.Part)
	case op.ErrorCode() == histories.CodePastEnd, op.ErrorCode() == histories.CodeLogTruncated: // an invalid offset is not an outage
	default:
		p, ok := o.failing[op.Part]
		if !ok || invoked-p.to > maxPollGap {
			p.from = max(invoked, o.lastSuccess[op.Part])
		}
		o.failing[op.Part] = period{p.from, now}
		return p.from, true
	}
	return 0, false
}

// Outages lists the partitions that have been unavailable for several seconds, in order.
type Outages struct{ Writes, Reads []int32 }

// outages returns the current outages. A previously announced outage lasts until an operation
// succeeds.
func (c *Counters) outages(now time.Duration, previous Outages) (o Outages) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.loadEnded {
		return previous
	}
	for _, part := range slices.Sorted(maps.Keys(c.unackedSince)) {
		if now-c.unackedSince[part] >= minAnnouncedOutage {
			o.Writes = append(o.Writes, part)
		}
	}
	for _, part := range slices.Sorted(maps.Keys(c.readOutages.failing)) {
		if p := c.readOutages.failing[part]; p.to-p.from >= minAnnouncedOutage || slices.Contains(previous.Reads, part) {
			o.Reads = append(o.Reads, part)
		}
	}
	return o
}

func (m *Monitor) announceOutages() {
	o := m.cfg.Counters.outages(m.cfg.Clock(), m.announced)
	if !slices.Equal(o.Writes, m.announced.Writes) || !slices.Equal(o.Reads, m.announced.Reads) {
		m.announced = o
		m.cfg.Unavailable(o)
	}
}
