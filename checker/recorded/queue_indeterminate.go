package recorded

import (
	"slices"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// IndeterminateDequeueDeadlines returns until when (ns) each indeterminate dequeue may have taken
// effect, in ascending order. Only a restart of every node ends a request that its client has given up.
func (v *Run) IndeterminateDequeueDeadlines() (deadlines []int64) {
	var restarts timeline.Timeline
	q := v.Queue()
	for i := range q.Dequeues {
		d := &q.Dequeues[i]
		if d.Type != histories.Info {
			continue
		}
		if deadlines == nil {
			restarts = v.restartsOfAll()
		}
		deadline := int64(histories.Never)
		if fault := restarts.First(timeline.Since(d.Return), func(s *histories.Strike) bool { return s.From > d.Return }); fault != nil {
			deadline = fault.To
		}
		deadlines = append(deadlines, deadline)
	}
	slices.Sort(deadlines)
	return deadlines
}

// restartsOfAll returns the healed faults that ended the process of every node that is a member, or
// that a client has used.
func (v *Run) restartsOfAll() timeline.Timeline {
	const endsProcess = histories.Crashes | histories.Restarts | histories.StopsCleanly
	q, nodes := v.Queue(), slices.Clone(v.Events.Groups()[0])
	add := func(node string) {
		if node != "" && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	for i := range q.Enqueues {
		add(q.Enqueues[i].Node)
	}
	for i := range q.Dequeues {
		add(q.Dequeues[i].Node)
	}
	return v.Timeline.Where(timeline.With(endsProcess), (*histories.Strike).Felt, func(s *histories.Strike) bool {
		sparesNode := slices.ContainsFunc(nodes, func(node string) bool { return !slices.Contains(s.Nodes, node) })
		return s.Healed() && len(nodes) > 0 && !sparesNode
	})
}
