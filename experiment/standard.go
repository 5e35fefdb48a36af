package experiment

import (
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/secret"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/workloads/group"
	"github.com/assay-project/assay/workloads/keyed"
	"github.com/assay-project/assay/workloads/log"
	"github.com/assay-project/assay/workloads/txn"
)

// Standard returns the catalog of built-in components.
func Standard() Catalog {
	return Catalog{
		Targets:      []*target.Target{reference.Target()},
		Workloads:    []Workload{logWorkload(), keyedWorkload(), groupWorkload(), txnWorkload()},
		Faults:       nemesis.Builtin(),
		Environments: []Environment{simEnvironment(), dockerEnvironment(), localEnvironment(), linuxEnvironment(), externalEnvironment()},
		Exemptions: slices.Concat(invariants.LossDefinitions(),
			judge.Exemptions(), contract.Exemptions(), externalExemptions()),
		secrets: new(secret.Set),
	}
}

func logWorkload() Workload {
	return Workload{
		Name: log.Name, Options: log.Options(), Judging: log.Judging, Standard: true,
		Doc: "produces and consumes unique values, then reads every partition and replica to the end",
		New: func(c WorkloadConfig) (harness.Workload, error) {
			cfg, err := log.ParseConfig(c.Options)
			if err != nil {
				return nil, err
			}
			cfg.Lacks = unsupportedFunctions(c)
			return log.New(cfg)
		},
	}
}

func keyedWorkload() Workload {
	return Workload{
		Name: keyed.Name, Options: keyed.Options(), Judging: keyed.Judging,
		Safest: map[string]string{keyed.OptOrder: keyed.Strict},
		Doc:    "produces messages partitioned by key; checks the message order of each key",
		New: func(c WorkloadConfig) (harness.Workload, error) {
			cfg, err := keyed.ParseConfig(c.Options)
			if err != nil {
				return nil, err
			}
			cfg.NoScans = c.NoScans
			return keyed.New(cfg)
		},
	}
}

func groupWorkload() Workload {
	return Workload{
		Name: group.Name, Options: group.Options(), Judging: group.Judging,
		Doc: "a consumer group whose members join, leave, pause and crash; " +
			"checks that every message is processed and no committed offset is lost",
		New: func(c WorkloadConfig) (harness.Workload, error) {
			cfg, err := group.ParseConfig(c.Options)
			if err != nil {
				return nil, err
			}
			cfg.NoScans = c.NoScans
			return group.New(cfg)
		},
	}
}

func txnWorkload() Workload {
	return Workload{
		Name: txn.Name, Options: txn.Options(), Judging: txn.Judging,
		Safest: map[string]string{"transaction.protocol": "auto"}, // v2 wherever the cluster supports it
		Doc:    "Kafka transactions with aborts, timeouts and zombie producers; checks atomicity and exactly-once processing",
		New:    func(c WorkloadConfig) (harness.Workload, error) { return txn.New(c.Options, !c.NoScans) },
	}
}

// unsupportedFunctions returns the optional operations of the log workload that the target's
// clients do not support.
func unsupportedFunctions(c WorkloadConfig) []string {
	var all []string
	if c.NoScans {
		all = append(all, histories.Scan)
	}
	for _, f := range []string{histories.List, histories.Create, histories.Delete} {
		if c.Functions != nil && !slices.Contains(c.Functions, f) {
			all = append(all, f)
		}
	}
	return all
}
