// This file answers when a queue had no consumer.

package records

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// OfflinePeriods returns the periods in which a queue had no consumer, in order. Each ends with the request
// of the next dequeue that succeeded.
func (ix *Index) OfflinePeriods() []histories.OfflinePeriod {
	if ix.offline != nil || !ix.Run.IsQueue() {
		return ix.offline
	}
	ix.offline = []histories.OfflinePeriod{}
	dequeues := ix.Run.Queue().Dequeues
	for _, from := range ix.disconnections() {
		if n := len(ix.offline); n > 0 && from <= ix.offline[n-1].To {
			continue
		}
		p := histories.OfflinePeriod{From: from, To: histories.Never}
		later := dequeues[sort.Search(len(dequeues), func(i int) bool { return dequeues[i].Return > from }):]
		if i := slices.IndexFunc(later, func(d recorded.Dequeue) bool { return d.Succeeded() }); i >= 0 {
			p.To = later[i].Call
		}
		if p.From < p.To {
			ix.offline = append(ix.offline, p)
		}
	}
	return ix.offline
}

// disconnections returns the times from which no consumer was connected, in order: the last one had closed its
// connection, the load had ended, or every node that ever served one had stopped.
func (ix *Index) disconnections() (all []int64) {
	for _, p := range ix.Run.Events.OfflinePeriods() {
		all = append(all, p.From)
	}
	if end := ix.Run.Op(ix.Run.WorkloadOver()); end != nil {
		all = append(all, end.Time)
	}
	var nodes []string
	connected := make(map[int]bool)    // by process
	lastDequeue := make(map[int]int64) // by process; one that has ended is not connected
	for _, d := range ix.Run.Queue().Dequeues {
		lastDequeue[d.Proc] = d.Done
	}
	for _, d := range ix.Run.Queue().Dequeues {
		if d.Succeeded() {
			nodes, connected[d.Proc] = AppendNew(nodes, d.Node), true
		}
		if d.Disconnects && connected[d.Proc] {
			if delete(connected, d.Proc); len(connected) == 0 {
				all = append(all, d.Return)
			}
		}
		if d.Done == lastDequeue[d.Proc] {
			delete(connected, d.Proc)
		}
	}
	for fault := range ix.Run.Timeline.All(timeline.Ever(), StopsProcess) {
		if !slices.ContainsFunc(nodes, func(node string) bool { return !slices.Contains(fault.Nodes, node) }) {
			all = append(all, fault.From+evidence.InjectionDelay)
		}
	}
	slices.Sort(all)
	return all
}

// OfflinePeriodAt returns the period in which a queue's consumers were disconnected at a time, or else
// the next one. It returns nil if there is none.
func (ix *Index) OfflinePeriodAt(at int64) *histories.OfflinePeriod {
	periods := ix.OfflinePeriods()
	if i := sort.Search(len(periods), func(i int) bool { return at <= periods[i].To }); i < len(periods) {
		return &periods[i]
	}
	return nil
}

// WasSentOffline reports whether a message was sent while a queue's consumers were disconnected.
func (ix *Index) WasSentOffline(s *recorded.Send) bool {
	p := ix.OfflinePeriodAt(s.Call)
	return p != nil && p.Contains(s.Call)
}
