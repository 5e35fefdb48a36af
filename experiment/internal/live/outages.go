// Read outages, and the announcements of outages of both kinds.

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
	// announcedOutage is the length from which an outage is announced.
	announcedOutage = 5 * time.Second
)

// ReadOutages finds the periods in which every poll of a partition fails. A successful poll may
// wait for messages, so its latency is no outage.
type ReadOutages struct {
	invoked map[int]time.Duration   // the open polls, by process
	served  map[int32]time.Duration // by partition: the last successful poll
	failing map[int32]period        // by partition: the failed polls since then
}

type period struct{ from, to time.Duration }

// NewReadOutages returns a ReadOutages for the start of a history.
func NewReadOutages() *ReadOutages {
	return &ReadOutages{
		invoked: make(map[int]time.Duration), served: make(map[int32]time.Duration), failing: make(map[int32]period),
	}
}

// Observe takes the next operation. If it is a failed poll, Observe returns the start of its outage.
func (o *ReadOutages) Observe(op *histories.Op) (since time.Duration, failed bool) {
	if op.F != histories.Poll {
		return 0, false
	}
	now, invoked := time.Duration(op.Time), o.invoked[op.Process]
	delete(o.invoked, op.Process)
	switch {
	case op.Type == histories.Invoke:
		o.invoked[op.Process] = now
	case op.Type == histories.OK:
		o.served[op.Part] = now
		delete(o.failing, op.Part)
	case op.ErrorCode() == histories.CodePastEnd, op.ErrorCode() == histories.CodeLogTruncated: // a bad position
	default:
		p, ok := o.failing[op.Part]
		if !ok || invoked-p.to > maxPollGap {
			p.from = max(invoked, o.served[op.Part])
		}
		o.failing[op.Part] = period{p.from, now}
		return p.from, true
	}
	return 0, false
}

// Outages lists the partitions that have been unavailable for several seconds, in order.
type Outages struct{ Writes, Reads []int32 }

// outages returns the current outages. The earlier ones last until an operation succeeds.
func (m *Metrics) outages(now time.Duration, earlier Outages) (o Outages) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.over {
		return earlier
	}
	for _, part := range slices.Sorted(maps.Keys(m.waiting)) {
		if now-m.waiting[part] >= announcedOutage {
			o.Writes = append(o.Writes, part)
		}
	}
	for _, part := range slices.Sorted(maps.Keys(m.reads.failing)) {
		if p := m.reads.failing[part]; p.to-p.from >= announcedOutage || slices.Contains(earlier.Reads, part) {
			o.Reads = append(o.Reads, part)
		}
	}
	return o
}

func (m *Monitor) announceOutages() {
	o := m.cfg.Metrics.outages(m.cfg.Clock(), m.announced)
	if !slices.Equal(o.Writes, m.announced.Writes) || !slices.Equal(o.Reads, m.announced.Reads) {
		m.announced = o
		m.cfg.Unavailable(o)
	}
}
