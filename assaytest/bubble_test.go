package assaytest_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
)

// A workload may wait for a channel that it has made, as txn does. That stops virtual time unless the
// channel belongs to the bubble.
func TestWorkloadIsCreatedInsideTheSimulation(t *testing.T) {
	c := experiment.Standard()
	var created time.Time
	newWorkload := c.Workloads[0].New
	c.Workloads[0].New = func(cfg experiment.WorkloadConfig) (harness.Workload, error) {
		created = time.Now()
		return newWorkload(cfg)
	}
	assaytest.Run(t, assaytest.Spec{Nemesis: []string{"kill"}, Time: 10 * time.Second, Rate: 20, Seed: 1}, assaytest.With(c))
	require.Equal(t, 2000, created.UTC().Year(), "the clock of a bubble begins in 2000")
}
