package experiment

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/usage"
)

// The keys of JudgeOptions.Assume beside the options.
const (
	assumeTarget   = "target"
	assumeMode     = "mode"
	assumeNodes    = "nodes"
	assumeWorkload = "workload"
)

// Assumptions returns the keys of JudgeOptions.Assume: target, mode, nodes, workload, and all
// options.
func (c Catalog) Assumptions() []string {
	keys := []string{assumeTarget, assumeMode, assumeNodes, assumeWorkload}
	for _, o := range c.Options() {
		if !slices.Contains(keys, o.Name) {
			keys = append(keys, o.Name)
		}
	}
	return keys
}

// assumption is a configuration of which only a part is known.
type assumption struct {
	target *target.Target
	config target.Config     // options that were not named have their defaults
	known  map[string]string // what was named
}

// assumed finds by what a history without a manifest is judged. What is not assumed is taken at its
// weakest: a correct system must not be called wrong because nobody said how it was configured. It
// permits nothing, whatever is assumed.
func (c Catalog) assumed(assume map[string]string) (judge.Input, error) {
	d := c.Default()
	w, err := c.workload(cmp.Or(assume[assumeWorkload], d.Workload))
	if err != nil {
		return judge.Input{}, err
	}
	rules := func(t contract.Terms) judge.Rules {
		r := w.Judging(t)
		r.Permits = nil
		return r
	}
	if len(assume) == 0 {
		return judge.Input{Rules: rules}, nil
	}
	a := assumption{known: assume, config: target.Config{Nodes: d.Nodes, Options: make(map[string]string)}}
	if a.target, err = c.target(cmp.Or(assume[assumeTarget], d.Target)); err != nil {
		return judge.Input{}, err
	}
	a.config.Mode = cmp.Or(assume[assumeMode], a.target.Modes[0].Name)
	if err := a.target.CheckMode(a.config.Mode); err != nil {
		return judge.Input{}, err
	}
	for _, o := range a.target.Options {
		if o.In(a.config.Mode) {
			a.config.Options[o.Name] = o.Default
		}
	}
	for _, key := range slices.Sorted(maps.Keys(assume)) {
		if err := a.take(c, w, key, assume[key]); err != nil {
			return judge.Input{}, fmt.Errorf("--assume: %w", err)
		}
	}
	promise, err := a.promise()
	if err != nil {
		return judge.Input{}, fmt.Errorf("--assume: %w", err)
	}
	return judge.Input{Rules: rules, Promise: promise, NoScans: !a.target.Scans(a.config)}, nil
}

// take notes one assumption.
func (a *assumption) take(c Catalog, w Workload, key, value string) error {
	switch key {
	case assumeTarget, assumeMode, assumeWorkload:
		return nil
	case assumeNodes:
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 {
			return fmt.Errorf("nodes=%q (want a positive integer)", value)
		}
		a.config.Nodes = n
		return nil
	}
	all := slices.Concat(a.target.Options, w.Options)
	i := slices.IndexFunc(all, func(o harness.Option) bool { return o.Name == key && o.In(a.config.Mode) })
	switch {
	case i >= 0:
		if err := all[i].Check(value); err != nil {
			return err
		}
	case !c.ofTarget(a.target, w, a.config.Mode, key):
		c.Targets = []*target.Target{a.target}
		return usage.Unknown("key", key, c.Assumptions())
	}
	a.config.Options[key] = value
	return nil
}

// promise is the weakest of the configurations that the assumption allows. Each option that is not
// named is tried at every value that it can have, one after the other.
func (a *assumption) promise() (contract.Promise, error) {
	weakest, err := a.target.Promise(a.config)
	if err != nil {
		return contract.Promise{}, err
	}
	weakest.Permitted, weakest.Permits = nil, nil //nolint:staticcheck // there is no contract, of either type
	if a.known["groups"] == "" {
		weakest.Groups = 0
	}
	for _, o := range a.target.Options {
		if a.known[o.Name] != "" || !o.In(a.config.Mode) {
			continue
		}
		for _, value := range o.Values {
			other := a.config
			other.Options = maps.Clone(a.config.Options)
			other.Options[o.Name] = value
			p, err := a.target.Promise(other)
			if err != nil {
				continue // such a configuration does not exist
			}
			weakest.Copies = min(weakest.Copies, p.Copies)
			if !linear(p) {
				weakest.LinearReads = nil
			}
		}
	}
	return weakest, nil
}

// linear reports whether reads under load are linearizable where nothing happens.
func linear(p contract.Promise) bool {
	return p.LinearReads != nil && p.LinearReads(contract.Facts{})
}
