// Resolution of a Spec. prepare lists the steps. Each of these files uses only those before it:
// spec.go, catalog.go, prepared.go, options.go, configure.go, fit.go, plan.go, resolve.go.

package experiment

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/nemesis"
)

// prepare validates a spec and resolves it. Nothing is started or written.
func (c Catalog) prepare(s Spec) (p *prepared, err error) {
	if s.Remote.Canary && s.Time == 0 {
		s.Time = canaryTime
	}
	if err = s.checkLimits(); err != nil {
		return nil, err
	}
	if c, err = c.withTargetFile(&s); err != nil {
		return nil, err
	}
	if s, err = c.splitVersion(s); err != nil {
		return nil, err
	}
	if p, err = c.lookUp(s); err != nil {
		return nil, err
	}
	if err = p.fitDefaults(); err != nil {
		return nil, err
	}
	if err = p.drawSettings(); err != nil {
		return nil, err
	}
	if err = p.configure(); err != nil {
		return nil, err
	}
	if p.plan, err = p.makePlan(); err != nil {
		return nil, err
	}
	return p, p.adaptToCluster()
}

// Validate returns an error if a spec cannot be run. The error says what to change. Nothing is
// started or written.
func (c Catalog) Validate(s Spec) error {
	_, err := c.prepare(s)
	if errors.As(err, new(*composeDownError)) {
		return nil
	}
	return err
}

// Fit adapts a spec's defaults to its target. Running a spec does this automatically.
//
// A target "name@version" is split into the name and the version option. If the target does not
// support the default node count, workload or environment, the first supported one is used, unless
// Pinned names the setting. Environments are tried in the order sim, linux, local, docker. Fit
// reports only errors in versions and target files; Validate reports all others.
func (c Catalog) Fit(s Spec) (_ Spec, err error) {
	if c, err = c.withTargetFile(&s); err != nil {
		return s, err
	}
	if s, err = c.splitVersion(s); err != nil {
		return s, err
	}
	p, _ := c.lookUp(s) // Validate reports unknown names
	if p.target == nil {
		return s, nil
	}
	err = p.fitDefaults()
	return p.Spec, err
}

// choose resolves only the configuration of a spec that Fit returned, without a fault plan.
func (c Catalog) choose(s Spec) (*prepared, error) {
	c, err := c.withTargetFile(&s)
	if err != nil {
		return nil, err
	}
	p, err := c.lookUp(s)
	if err != nil {
		return nil, err
	}
	return p, p.configure()
}

// splitVersion turns the target "name@version" into a name and the version option.
func (c Catalog) splitVersion(s Spec) (_ Spec, err error) {
	defer harness.Guard("a catalog entry", &err)
	name, version, versioned := strings.Cut(s.Target, "@")
	if _, unknown := c.target(s.Target); unknown == nil || !versioned { // a custom name may contain @
		return s, nil
	}
	t, err := c.target(name)
	if err != nil {
		return s, err
	}
	if !slices.ContainsFunc(t.Options, func(o harness.Option) bool { return o.Name == target.OptVersion }) {
		return s, fmt.Errorf("--target %s: target %s has no versions, so omit @%s", s.Target, name, version)
	}
	if set, twice := s.Options[target.OptVersion]; twice && set != version {
		return s, fmt.Errorf("--target %s and --set %s=%s: use only one of them", s.Target, target.OptVersion, set)
	}
	s.Target, s.Options = name, with(s.Options, target.OptVersion, version)
	return s, target.CheckVersion(version)
}

// lookUp validates the catalog and finds the parts that a spec names. After an error, the result
// still has the parts that were found.
func (c Catalog) lookUp(s Spec) (p *prepared, err error) {
	defer harness.Guard("a catalog entry", &err)
	p = &prepared{Spec: s, catalog: c}
	if err = c.check(); err != nil {
		return p, err
	}
	var envErr, targetErr, workloadErr error
	p.faults, err = nemesis.NewSet(c.Faults...)
	p.env, envErr = c.environment(s.Env)
	p.target, targetErr = c.target(s.Target)
	p.kind, workloadErr = c.workload(s.Workload)
	return p, cmp.Or(err, envErr, targetErr, workloadErr)
}
