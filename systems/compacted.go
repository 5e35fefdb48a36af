package systems

import (
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/workloads/compacted"
)

// compactedWorkload returns the catalog entry for the compacted workload.
func compactedWorkload() experiment.Workload {
	tombstones := harness.Option{
		Name: "tombstones", Default: "true", Values: []string{"true", "false"}, Doc: "some writes delete their key",
		Swarm: []string{"true", "true", "false"},
	}
	return experiment.Workload{
		Name: compacted.Name, Judging: compacted.Judging, Options: []harness.Option{tombstones},
		Doc: "overwrites and deletes keys in a compacted topic; checks each key on every replica",
		New: func(c experiment.WorkloadConfig) (harness.Workload, error) {
			value := c.Options[tombstones.Name]
			return compacted.Workload{Tombstones: value == "true", NoScans: c.NoScans}, tombstones.Check(value)
		},
	}
}
