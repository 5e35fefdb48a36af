package harness

import (
	"context"

	"github.com/assay-project/assay/histories"
)

// PartitionObserver is a cluster whose partitions can be observed from outside. A target's operator
// may implement it. The harness calls it in all environments that run in real time.
type PartitionObserver interface {
	// ObservePartitions returns what the nodes say about the partitions of the run. It must ask
	// anew, ask the nodes in parallel, skip those in Silent(ctx), and return what it has when ctx
	// ends. It omits what it does not know. The harness sets Asked and Answered. Calls may overlap.
	// A single observation whose Part is histories.Unset applies to all partitions.
	ObservePartitions(ctx context.Context) []histories.Observation
}

// SettingsObserver is a cluster that knows its effective settings. A target's operator may
// implement it.
type SettingsObserver interface {
	// ObserveSettings is called once before the load, when the topics exist.
	ObserveSettings(ctx context.Context) []histories.EffectiveSetting
}
