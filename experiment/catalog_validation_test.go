package experiment

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// An invalid catalog is rejected with a clear error, instead of causing a panic during a run.
func TestInvalidCatalogsAreRejected(t *testing.T) {
	standard := Standard()
	changeTarget := func(change func(t *target.Target)) func(*Catalog) {
		return func(c *Catalog) {
			copied := *standard.Targets[0]
			change(&copied)
			c.Targets = []*target.Target{&copied}
		}
	}
	for want, change := range map[string]func(*Catalog){
		`two entries for target "reference"`:    func(c *Catalog) { c.Targets = append(c.Targets, c.Targets[0]) },
		`two entries for workload "log"`:        func(c *Catalog) { c.Workloads = append(c.Workloads, c.Workloads[0]) },
		`two entries for environment "sim"`:     func(c *Catalog) { c.Environments = append(c.Environments, c.Environments[0]) },
		`duplicate fault "kill"`:                func(c *Catalog) { c.Faults = append(c.Faults[:1:1], c.Faults[0]) },
		"target 2 of the catalog: it is nil":    func(c *Catalog) { c.Targets = append(c.Targets[:1:1], nil) },
		"workload 2 of the catalog":             func(c *Catalog) { c.Workloads = append(c.Workloads[:1:1], Workload{}) },
		`workload "idle" of the catalog: it`:    func(c *Catalog) { c.Workloads = append(c.Workloads, Workload{Name: "idle", New: logWorkload().New}) },
		`environment "moon" of the catalog: it`: func(c *Catalog) { c.Environments = append(c.Environments, Environment{Name: "moon"}) },
		"workload log: New returned nil": func(c *Catalog) {
			c.Workloads = []Workload{logWorkload()}
			c.Workloads[0].New = func(WorkloadConfig) (harness.Workload, error) { return nil, nil }
		},
		"no modes (want at least one)":     changeTarget(func(t *target.Target) { t.Modes = nil }),
		`invalid mode name "master-slave"`: changeTarget(func(t *target.Target) { t.Modes = append(t.Modes[:1:1], t.Modes[0]) }),
		"it needs both New and Promis":     changeTarget(func(t *target.Target) { t.Promise = nil }),
		"its New returned nil": changeTarget(func(t *target.Target) {
			t.New = func(target.Config, target.Place) (*target.System, error) { return nil, nil }
		}),
		"it opens no clients": changeTarget(func(t *target.Target) {
			t.New = func(target.Config, target.Place) (*target.System, error) {
				return &target.System{Nodes: target.NodeNames(1), Ports: []target.Port{{Name: "p", Number: 1}}}, nil
			}
		}),
		"panicked: no promise": changeTarget(func(t *target.Target) {
			t.Promise = func(target.Config) (contract.Promise, error) { panic("no promise") }
		}),
		"panicked: no system": changeTarget(func(t *target.Target) {
			t.New = func(target.Config, target.Place) (*target.System, error) { panic("no system") }
		}),
		"New returned no cluster": func(c *Catalog) {
			c.Environments = []Environment{{Name: "sim", New: func(ClusterConfig) (harness.Cluster, func() error, error) { return nil, nil, nil }}}
		},
	} {
		t.Run(want, func(t *testing.T) {
			c := Standard()
			change(&c)
			require.ErrorContains(t, c.Validate(Default()), want)
		})
	}
}

// An environment's resources are released even if its cluster is only queried for capabilities.
func TestIdleClustersAreClosed(t *testing.T) {
	c, open := Standard(), 0
	sim := c.Environments[0]
	c.Environments[0].New = func(cfg ClusterConfig) (harness.Cluster, func() error, error) {
		cluster, _, err := sim.New(cfg)
		open++
		return cluster, func() error { open--; return nil }, err
	}
	require.NoError(t, c.Validate(Default()))
	require.Zero(t, open)
}

// An environment that cannot run the target lists no faults, and does not affect the lists of other
// environments.
func TestUnsupportedEnvironmentListsNoFaults(t *testing.T) {
	c := Standard()
	c.Environments = append(c.Environments, Environment{
		Name: "moon",
		New: func(ClusterConfig) (harness.Cluster, func() error, error) {
			return nil, nil, harness.ErrUnsupported
		},
		Available: func(context.Context) error { return nil },
	})
	faults, err := c.FaultEntries()
	require.NoError(t, err)
	standard, err := Standard().FaultEntries()
	require.NoError(t, err)
	require.Equal(t, standard, faults)
	require.Contains(t, faults[0].Envs, "sim")
}
