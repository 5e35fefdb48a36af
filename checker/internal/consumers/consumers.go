// Package consumers finds when the consumers of a queue may have held messages that no dequeue shows. A
// broker pushes messages to a subscription in advance, and takes them back when its connection ends.
// Each process has its own connection, and closes it after an error.
package consumers

import (
	"time"

	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// CloseTime is how long (ns) a broker may keep pushing messages to a consumer that has closed its
// connection, unless a fault hides that.
const CloseTime = int64(time.Second)

// Periods holds periods in ns, which are unordered and may overlap.
type Periods struct {
	// Disconnects has a period for each connection that may have ended. Of a consumer's consecutive
	// failures, it has only the first and the last, and Failures has all but the first.
	Disconnects, Failures []intervals.Interval
	// Idle has the periods in which a connected consumer asked for no message, unless it then found
	// that it had none.
	Idle []intervals.Interval
}

// Of returns the periods of a run's consumers.
func Of(run *recorded.Run) (c Periods) {
	dequeues, offline := run.Queue().Dequeues, run.Events.OfflinePeriods()
	for _, period := range offline {
		c.Disconnects = append(c.Disconnects, intervals.At(period.From))
	}
	previous := make(map[int]*recorded.Dequeue) // by process
	drainStart := int64(histories.Never)
	for i := range dequeues {
		d, before := &dequeues[i], previous[dequeues[i].Proc]
		previous[d.Proc] = d
		if d.Invoke > run.FinalPhase {
			drainStart = min(drainStart, d.Call)
		}
		wasConnected := before != nil && !before.Disconnects
		if wasConnected && offlineFrom(before.Return, offline) < d.Call {
			c.addUnused(before, offlineFrom(before.Return, offline))
			wasConnected = false
		}
		if isEmpty := d.Succeeded() && !d.IsDelivery(); wasConnected && !isEmpty {
			c.Idle = append(c.Idle, intervals.Between(before.Return, d.Call))
		}
		if wasConnected && before.Node != d.Node {
			c.Disconnects = append(c.Disconnects, intervals.Between(before.Return, d.Return))
		}
		hasFailed := before != nil && !before.Succeeded()
		if hasFailed && d.Succeeded() {
			c.Disconnects = append(c.Disconnects, during(before))
		}
		if hasFailed && !d.Succeeded() {
			c.Failures = append(c.Failures, during(d))
		} else if d.Disconnects {
			c.Disconnects = append(c.Disconnects, during(d))
		}
	}
	ends := processEnds(run)
	for _, last := range previous {
		if last.Disconnects {
			c.Disconnects = append(c.Disconnects, during(last))
			continue
		}
		closed := min(offlineFrom(last.Return, offline), max(last.Return, drainStart))
		if end, hasEnded := ends[last.Proc]; hasEnded {
			closed = min(closed, end)
		}
		c.addUnused(last, closed)
	}
	return c
}

// addUnused adds a connection that stayed open after its last dequeue, at most until a time.
func (c *Periods) addUnused(last *recorded.Dequeue, until int64) {
	open := intervals.Between(last.Return, until)
	c.Disconnects, c.Idle = append(c.Disconnects, open), append(c.Idle, open)
}

// processEnds returns when (ns) each process ended that had an indeterminate enqueue.
func processEnds(run *recorded.Run) map[int]int64 {
	ends, enqueues := make(map[int]int64), run.Queue().Enqueues
	for i := range enqueues {
		if m := &enqueues[i]; m.Type == histories.Info && m.Done != histories.Unset {
			done := run.Op(m.Done)
			ends[done.Process] = done.Time
		}
	}
	return ends
}

func during(d *recorded.Dequeue) intervals.Interval { return intervals.Between(d.Call, d.Return) }

// SilencedBy returns the period in which a fault may have kept a consumer's connection silent.
// TCP backs off while its packets are dropped, so that can continue for as long again after the heal.
func SilencedBy(fault *histories.Strike) intervals.Interval {
	period := intervals.Between(fault.From, fault.To)
	if fault.Has(histories.CutsClients | histories.DropsPackets) {
		return period.Extended(fault.To - fault.From)
	}
	return period
}

// offlineFrom returns when the consumers next went offline after a time, or Never.
func offlineFrom(lastUse int64, offline []histories.OfflinePeriod) int64 {
	for _, period := range offline {
		if period.From >= lastUse {
			return period.From
		}
	}
	return histories.Never
}
