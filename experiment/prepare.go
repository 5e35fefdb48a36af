// Derives a run's effective options and plan from a Resolved. Prepare lists the steps.

package experiment

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/nemesis"
)

// Prepared is an experiment that is ready to be recorded. Its Spec has the settings in effect,
// including those that --nemesis swarm chose at random. Its fields are grouped by the step that
// sets them.
type Prepared struct {
	Configured

	// Set by randomizeSettings.
	requested  Resolved // before the random choices; it reproduces the experiment
	randomized []string // names of the randomly chosen settings

	// Set by makePlan and adaptToCluster.
	plan      harness.Plan
	decisive  []nemesis.DecisiveEpisode // the episodes that a variant of swarm selects
	attacks   []PromiseAttack           // of a standard test
	reachable []string                  // coverage goals that the plan generator can reach; see harness.Manifest.Reachable

	// Set by fetch.
	server target.Location

	warnings []string // from any step; shown with the verdict
}

// Prepare validates the experiment, makes its random choices, and generates its plan. Nothing is
// started or written.
func (r Resolved) Prepare() (*Prepared, error) {
	if err := cmp.Or(r.checkLimits(), r.checkUsed()); err != nil {
		return nil, err
	}
	p, err := r.lookUpComponents()
	if err != nil {
		return nil, err
	}
	p.Nemesis = r.faultList()
	if err = p.randomizeSettings(); err != nil {
		return nil, err
	}
	if err = p.configure(); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(p.Limits, p.exceeds); i >= 0 {
		return p.fallBack(p.Limits[i])
	}
	if p.plan, err = p.makePlan(); err != nil {
		return nil, err
	}
	if err = p.adaptToCluster(); err != nil {
		return p, err
	}
	return p, p.planClosingCrash()
}

// lookUpComponents validates the catalog, and finds the environment, target and workload.
func (r Resolved) lookUpComponents() (p *Prepared, err error) {
	defer harness.Guard("a catalog entry", &err)
	p = &Prepared{Configured: Configured{Resolved: r}, requested: r}
	if p.faults, err = r.catalog.validateEntries(); err != nil {
		return nil, err
	}
	var envErr, targetErr, workloadErr error
	p.env, envErr = r.catalog.environment(r.Env)
	p.target, targetErr = r.catalog.Target(r.Target)
	p.workloadDef, workloadErr = r.catalog.workload(r.Workload)
	return p, cmp.Or(envErr, targetErr, workloadErr)
}

// needsServer reports whether the nodes run a program that the target's Server finds.
func (p *Prepared) needsServer() bool {
	return p.target.Server != nil && !p.env.Virtual && !p.env.NoProgram
}

// newCluster creates a cluster without starting it. cfg has the fields that concern a run's
// directory. The returned function releases the cluster's resources.
func (p *Prepared) newCluster(cfg ClusterConfig) (harness.Cluster, func() error, error) {
	cfg.Target, cfg.Config, cfg.Options, cfg.Seed = p.target, p.config, p.envOptions, p.Seed
	cfg.Config.Workload, cfg.Config.Secrets = p.Workload, cfg.secrets
	cfg.Config.SingleConsumer = p.guarantee.Queue.SingleConsumer
	cfg.Config.ProxyClients = p.planHasTrait(histories.SelectsClients)
	cfg.shiftsClocks, cfg.faultTraits = p.shiftsClocks(), p.environmentTraits()
	c, closeCluster, err := p.env.New(cfg)
	if closeCluster == nil {
		closeCluster = func() error { return nil }
	}
	if err == nil && c == nil {
		err = fmt.Errorf("environment %s: New returned no cluster", p.Env)
	}
	if err != nil {
		return nil, nil, errors.Join(err, closeCluster())
	}
	return c, closeCluster, nil
}

// idleCluster returns a cluster that is never started, only asked for its capabilities.
func (p *Prepared) idleCluster() (c harness.Cluster, err error) {
	defer func() {
		if err != nil {
			err = &usage.EnvError{Env: p.Env, Err: p.catalog.secrets.MaskError(err)}
		}
	}()
	defer harness.Guard("a catalog entry", &err)
	c, closeCluster, err := p.newCluster(ClusterConfig{})
	if err != nil {
		return nil, err
	}
	return c, closeCluster()
}
