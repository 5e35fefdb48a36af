package invariants

import (
	"time"

	"github.com/assay-project/assay/checker/timeline"
)

// Timing has the grace periods of all rules, in nanoseconds. Each is the longest time that a
// correct system needs without a fault. Timeouts that the system is configured with are arguments
// of the rules that enforce them.
type Timing struct {
	CatchUpGrace         int64 // for a follower to be in sync again after a fault
	MetadataGrace        int64 // for a node to learn of a new leader or ISR
	ResyncGrace          int64 // for a degraded leader to notice that its followers have caught up
	ConfigGrace          int64 // for an acknowledged topic setting to reach every node
	StepDownGrace        int64 // for a leader to learn that it has lost entries, and to step down
	ResponseGrace        int64 // for responses that are under way when a node changes its role
	StartupGrace         int64 // for a node that has started to record that it is joining
	DeadPeerTimeout      int64 // for a follower to drop its connection to a leader that lost power
	MaxDiskStall         int64 // for a healthy disk to respond
	OperatorLogDelay     int64 // between an operator's action and its note in the history
	LeaderDiscoveryDelay int64 // for every operator to learn of a new leader
	PromotionTimeout     int64 // for a promotion to end
	CheckpointLag        int64 // between a flush and the node's record of the flushed position
}

// DefaultTiming returns the grace periods of the reference broker.
func DefaultTiming() Timing {
	const second, millisecond = int64(time.Second), int64(time.Millisecond)
	return Timing{
		CatchUpGrace:         timeline.CatchUpGrace,
		MetadataGrace:        5 * second,
		ResyncGrace:          10 * second,
		ConfigGrace:          300 * millisecond,
		StepDownGrace:        5 * second,
		ResponseGrace:        2 * second,
		StartupGrace:         second,
		DeadPeerTimeout:      4 * second,
		MaxDiskStall:         2500 * millisecond,
		OperatorLogDelay:     second,
		LeaderDiscoveryDelay: second,
		PromotionTimeout:     30 * second,
		CheckpointLag:        100 * millisecond,
	}
}
