package losses

import (
	"maps"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
)

// abandonedMessages maps each message that a consumer abandoned to a time (ns) after which the queue
// still had it, so that no earlier fault explains its loss. It returns nil if a delivery may have come
// from a stale replica, and omits a message that an indeterminate dequeue may have taken afterwards.
func abandonedMessages(run *recorded.Run, guarantee *contract.Promise) map[int64]int64 {
	if !guarantee.SingleNode {
		return nil
	}
	present, dequeues := make(map[int64]int64), run.Queue().Dequeues
	for i := range dequeues {
		switch d := &dequeues[i]; {
		case d.Abandoned && guarantee.Queue.Subscribes: // it may have waited in the consumer's buffer
			present[d.Value] = max(present[d.Value], run.Op(d.Connected).Time)
		case d.Abandoned:
			present[d.Value] = max(present[d.Value], d.Call)
		}
	}
	if deadlines := run.IndeterminateDequeueDeadlines(); len(deadlines) > 0 {
		maps.DeleteFunc(present, func(_, at int64) bool { return at < deadlines[len(deadlines)-1] })
	}
	return present
}
