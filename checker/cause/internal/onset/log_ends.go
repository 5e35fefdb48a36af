// This file separates the log ends that nodes reported from the placeholders in a sample.

package onset

import (
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// ReportedLog is Observation.Log, but returns nil for the placeholder that marks a node's claim to lead.
// A leader with an empty log looks the same, but only in a system that reports log ends.
func ReportedLog(run *recorded.Run, o *histories.Observation, node string) *histories.ReplicaLog {
	log := o.Log(node)
	if log != nil && log.IsOnlyClaim() && (node != o.Leader || !reportsLogEnds(run)) {
		return nil
	}
	return log
}

func reportsLogEnds(run *recorded.Run) bool {
	type key struct{}
	return run.Whole().Derived(key{}, func() any {
		for _, samples := range run.Events.Observations {
			for i := range samples {
				if slices.ContainsFunc(samples[i].Logs, func(l histories.ReplicaLog) bool { return !l.IsOnlyClaim() }) {
					return true
				}
			}
		}
		return false
	}).(bool)
}
