package coverage

import (
	"slices"

	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// The states of a queue in which brokers have lost messages. The values are JSON keys and display text.
const (
	offlineConsumer = "an offline consumer"
	largeBacklog    = "a backlog of thousands"
	largeMessages   = "large messages"
	stoppedInFlight = "a crash or restart with a delivery in flight"
	stoppedOffline  = "a crash or restart with an offline consumer"
	orderedRecovery = "a check of a backlog's order after a crash or restart"
	minLargeBacklog = 2000
	minLargeMessage = 16 << 10 // bytes
)

// QueueStates says which states of a queue a history reached. It is nil for other workloads. figure
// returns a figure of the run's checkers, if one has it.
func QueueStates(run *recorded.Run, figure func(name string) (int64, bool)) map[string]bool {
	if len(run.Queue().Enqueues) == 0 {
		return nil
	}
	reached := map[string]bool{offlineConsumer: false, largeBacklog: false, largeMessages: false, stoppedInFlight: false, stoppedOffline: false}
	if recovered, isFIFO := figure(order.FigureRecovered); isFIFO {
		reached[orderedRecovery] = recovered > 1
	}
	offline := run.Events.OfflinePeriods()
	stops := slices.DeleteFunc(slices.Clone(run.Strikes), func(s histories.Strike) bool {
		return !s.Felt() || !s.Has(histories.Crashes|histories.StopsCleanly)
	})
	stopsBetween := func(from, to int64, node string) bool {
		return slices.ContainsFunc(stops, func(s histories.Strike) bool {
			return from <= s.From && s.From <= to && (node == "" || slices.Contains(s.Nodes, node))
		})
	}
	mark := func(state string, isReached bool) { reached[state] = reached[state] || isReached }
	backlog := 0
	for invoke, done := range run.Walk() {
		switch {
		case done == nil || done.Type != histories.OK && done.Type != histories.Weak:
		case invoke.F == histories.Enqueue:
			backlog++
			mark(largeBacklog, backlog >= minLargeBacklog)
			mark(largeMessages, invoke.Bytes >= minLargeMessage)
			if i := slices.IndexFunc(offline, func(p histories.OfflinePeriod) bool { return p.Contains(invoke.Time) }); i >= 0 {
				mark(offlineConsumer, true)
				mark(stoppedOffline, stopsBetween(done.Time, offline[i].To, ""))
			}
		case done.Value != histories.Unset:
			if done.Code != histories.CodeAbandoned {
				backlog = max(0, backlog-1)
			}
			mark(stoppedInFlight, stopsBetween(invoke.Time, done.Time, done.Node))
		}
	}
	return reached
}
