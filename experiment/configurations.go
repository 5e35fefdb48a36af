package experiment

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/report"
)

// This file checks which configurations can be compared, and makes their runs alike. All have the
// same load, and the same faults at the same times. A fault on a role strikes the node that has the
// role, which may be another node in each run.

// Letters are the last letters of --set-a, --set-b, ...: one for each configuration of a
// comparison.
const Letters = "abcd"

// Configuration is one side of a comparison. It has only what differs from the common Spec.
type Configuration struct {
	Mode    string            // "": that of the Spec
	Options map[string]string // --set-a for the first one, --set-b for the second, ...
}

// ValidateComparison returns an error if the configurations cannot be compared. The error says what
// to change.
func (c Catalog) ValidateComparison(spec Spec, all []Configuration) error {
	_, err := c.compare(spec, all)
	return err
}

// comparison is a Spec with several configurations, ready to be run.
type comparison struct {
	catalog Catalog
	asked   Spec // what all have in common
	configs []Configuration
	sides   []*side
	leftOut []string
}

// side is one configuration of a comparison, and what became of it.
type side struct {
	*prepared
	name string
	spec Spec

	stats    report.Stats
	weakLost int64
	runs     []judge.Summary
}

// compare validates a comparison and derives what follows from it. Nothing is started or written.
func (c Catalog) compare(spec Spec, all []Configuration) (*comparison, error) {
	if spec.swarms() {
		return nil, fmt.Errorf("--nemesis %s chooses a different configuration for each seed: list the faults, or use %s", nemesis.Swarm, nemesis.All)
	}
	if len(all) < 2 || len(all) > len(Letters) {
		return nil, fmt.Errorf("%d configurations (want 2 to %d: pass several modes, or --set-a and --set-b)", len(all), len(Letters))
	}
	if err := spec.checkLimits(); err != nil {
		return nil, err
	}
	mode := spec.Mode
	spec.Mode = cmp.Or(all[0].Mode, mode) // all sides have the defaults of the first
	spec, err := c.Fit(spec)
	if err != nil {
		return nil, err
	}
	spec.Mode = mode
	together := &comparison{catalog: c, asked: spec, configs: all}
	for _, step := range []func() error{together.name, together.common, together.choose, together.agree, together.prepare} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return together, nil
}

// name names the sides: by their modes, or by letters where all have the same one.
func (c *comparison) name() error {
	modes := make(map[string]int)
	for _, config := range c.configs {
		spec := c.asked
		spec.Mode = cmp.Or(config.Mode, spec.Mode)
		spec.Pinned = append(slices.Clip(spec.Pinned), settingNodes, settingWorkload, settingEnv) // the same for all
		mode := c.catalog.ModeOf(&spec)
		modes[mode]++
		c.sides = append(c.sides, &side{name: mode, spec: spec})
	}
	for i, s := range c.sides {
		switch {
		case len(modes) == 1:
			s.name = Letters[i : i+1]
		case modes[s.name] > 1:
			return fmt.Errorf("mode %s is listed twice along with another mode: "+
				"compare different modes, or one mode with --set-a and --set-b", s.name)
		}
	}
	return nil
}

// sideError is the error of one side where another one has none, or a different one.
type sideError struct {
	name string
	err  error
}

func (e *sideError) Error() string { return e.name + ": " + e.err.Error() }
func (e *sideError) Unwrap() error { return e.err }

// each calls f for every side. It returns the first error: a sideError unless all sides have the
// same.
func (c *comparison) each(f func(i int, s *side) error) error {
	var first *sideError
	same := 0
	for i, s := range c.sides {
		err := f(i, s)
		if err != nil && first == nil {
			first = &sideError{s.name, err}
		}
		if err != nil && err.Error() == first.err.Error() {
			same++
		}
	}
	switch {
	case first == nil:
		return nil
	case same == len(c.sides):
		return first.err
	}
	return first
}

// common refuses an option for all that only some of the modes know.
func (c *comparison) common() error {
	t, err := c.catalog.targetOf(c.asked)
	if err != nil {
		return err
	}
	w, err := c.catalog.workload(c.asked.Workload)
	if err != nil {
		return err
	}
	for _, s := range c.sides {
		if err := t.CheckMode(c.catalog.ModeOf(&s.spec)); err != nil {
			return err
		}
	}
	for _, k := range slices.Sorted(maps.Keys(c.asked.Options)) {
		var knows, lacks []int
		for i, s := range c.sides {
			if c.catalog.knows(t, w, c.catalog.ModeOf(&s.spec), k) {
				knows = append(knows, i)
			} else {
				lacks = append(lacks, i)
			}
		}
		if len(knows) > 0 && len(lacks) > 0 {
			return fmt.Errorf("--set %s applies to all configurations, but %s has no such option: set it only for %s, with --set-%c %s=%s",
				k, c.sides[lacks[0]].name, c.sides[knows[0]].name, Letters[knows[0]], k, c.asked.Options[k])
		}
	}
	return nil
}

// choose gives every side its own options, and finds its parts.
func (c *comparison) choose() error {
	err := c.each(func(i int, s *side) (err error) {
		s.spec.Options = maps.Collect(maps.All(c.asked.Options)) // a copy that is not nil
		for _, k := range slices.Sorted(maps.Keys(c.configs[i].Options)) {
			v := c.configs[i].Options[k]
			if old, twice := s.spec.Options[k]; twice && old != v {
				return fmt.Errorf("%s is %q for all configurations but %q here: omit --set %s", k, old, v, k)
			}
			s.spec.Options[k] = v
		}
		if s.prepared, err = c.catalog.choose(s.spec); err != nil {
			return err
		}
		for _, k := range slices.Sorted(maps.Keys(c.configs[i].Options)) {
			if !hasOption(s.target.Options, s.config.Mode, k) && hasOption(s.kind.Options, s.config.Mode, k) {
				return fmt.Errorf("%s is a workload option and must be the same for all configurations: use --set", k)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for i, s := range c.sides {
		for _, o := range c.sides[:i] {
			if s.config.Mode == o.config.Mode && maps.Equal(s.options, o.options) {
				return fmt.Errorf("%s and %s are the same configuration: there is nothing to compare", o.name, s.name)
			}
		}
	}
	return nil
}

// agree puts the faults that every side can have in the place of "all".
func (c *comparison) agree() error {
	if !slices.Contains(c.asked.Nemesis, nemesis.All) || c.asked.Plan.Plan != nil {
		return nil
	}
	squeeze := !c.asked.pins(c.catalog, settingInterval)
	if err := c.each(func(_ int, s *side) error { return s.expandAll() }); err != nil {
		return err
	}
	var faults []string
	for _, s := range c.sides {
		for _, f := range s.Nemesis {
			lacks := func(o *side) bool { return !slices.Contains(o.Nemesis, f) }
			switch {
			case slices.Contains(faults, f) || slices.Contains(c.leftOut, f):
			case slices.ContainsFunc(c.sides, lacks):
				c.leftOut = append(c.leftOut, f)
			default:
				faults = append(faults, f)
			}
		}
	}
	if len(faults) == 0 {
		return errors.New("--nemesis " + nemesis.All + ": no fault is possible in every configuration: use --nemesis none")
	}
	one := c.sides[0]
	one.Nemesis = faults
	if _, err := one.drawPlan(squeeze); err != nil {
		return err
	}
	for _, s := range c.sides {
		s.spec.Nemesis, s.spec.Interval = faults, one.Interval
	}
	return nil
}

// prepare prepares the runs. Their plans are the same, since the same is drawn from the same seed.
func (c *comparison) prepare() error {
	err := c.each(func(_ int, s *side) (err error) {
		s.prepared, err = c.catalog.prepare(s.spec)
		return err
	})
	if one := (*sideError)(nil); errors.As(err, &one) && errors.Is(err, harness.ErrUnsupported) {
		return fmt.Errorf("%w; all configurations get the same faults, so omit this one", err)
	}
	return err
}
