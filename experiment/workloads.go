package experiment

import (
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/queue"
	"github.com/assay-project/assay/workloads/register"
)

// The workloads in this file are for systems without offsets. Standard does not have them: its
// target cannot run them, and programs add workloads of their own under these names.

// QueueWorkload returns the catalog entry for the queue workload.
func QueueWorkload() Workload {
	return Workload{
		Name: queue.Name, Options: queue.Options(), Judging: queue.Judging, Standard: true,
		Doc:              "enqueues and dequeues unique values, then drains the queue",
		ExternalDefaults: queue.ExternalDefaults(),
		New: func(c WorkloadConfig) (harness.Workload, error) {
			return queue.FromOptions(queue.Config{Options: c.Options, Queue: c.Queue, KeepsRate: c.IsExternal})
		},
	}
}

// RegisterWorkload returns the catalog entry for the register workload.
func RegisterWorkload() Workload {
	return Workload{
		Name: register.Name, Judging: register.Judging, Standard: true,
		Doc: "get, put and compare-and-set of unique values in registers; checks that they are linearizable",
		New: func(c WorkloadConfig) (harness.Workload, error) {
			return register.New(register.Config{
				NoCAS:         c.Functions != nil && !slices.Contains(c.Functions, histories.CAS),
				ReadsReplicas: slices.Contains(c.Functions, histories.GetLocal),
			}), nil
		},
	}
}
