package experiment

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/nemesis"
)

// pairCoverage records which choices occur together in the seeds of a mode. A choice is a setting,
// written NAME=VALUE, or a fault name.
type pairCoverage struct {
	examples map[string][]*Prepared // the first seeds that made each choice
	covered  map[[2]string]bool     // each pair is in alphabetical order
}

func (c *pairCoverage) recordChoices(t *testing.T, p *Prepared) {
	// Skip values outside the swarm lists. They come from a preset, and occur only with its other
	// settings.
	var all []string
	if p.Nodes <= 5 {
		all = append(all, settingNodes+"="+strconv.Itoa(p.Nodes))
	}
	for _, o := range slices.Concat(p.target.Options, p.workloadDef.Options) {
		if value := p.options[o.Name]; o.In(p.config.Mode) && slices.Contains(o.Swarm, value) {
			all = append(all, o.Name+"="+value)
		}
	}
	for _, text := range nemesis.FaultsOf(p.plan) {
		spec, err := p.faults.Parse(text)
		require.NoError(t, err)
		all = append(all, spec.Name)
	}
	slices.Sort(all)
	all = slices.Compact(all)
	for i, a := range all {
		if len(c.examples[a]) < 10 {
			c.examples[a] = append(c.examples[a], p)
		}
		for _, b := range all[i+1:] {
			c.covered[[2]string{a, b}] = true
		}
	}
}

// missing returns the valid pairs that no seed chose.
func (c *pairCoverage) missing(t *testing.T) (uncovered []string) {
	all := slices.Sorted(maps.Keys(c.examples))
	for i, a := range all {
		for _, b := range all[i+1:] {
			if !c.covered[[2]string{a, b}] && (c.canCombine(t, a, b) || c.canCombine(t, b, a)) {
				uncovered = append(uncovered, a+" with "+b)
			}
		}
	}
	return uncovered
}

// canCombine reports whether a seed that made one choice could also have made the other.
func (c *pairCoverage) canCombine(t *testing.T, chosen, other string) bool {
	name, value, isSetting := strings.Cut(other, "=")
	if isSetting && (strings.HasPrefix(chosen, name+"=") || !strings.Contains(chosen, "=")) {
		return false // a setting has one value, and the reverse call handles a fault
	}
	return slices.ContainsFunc(c.examples[chosen], func(p *Prepared) bool {
		if !isSetting {
			cluster, err := p.idleCluster()
			require.NoError(t, err)
			return slices.ContainsFunc(nemesis.FaultsOf(c.examples[name][0].plan), func(text string) bool {
				spec, _ := p.faults.Parse(text)
				faults, err := p.faults.Faults(text)
				return err == nil && spec.Name == name && faults[0].Supports(cluster) == nil
			})
		}
		r := randomizer{spec: p.Resolved, target: p.target, workload: p.workloadDef, mode: p.config.Mode, options: p.Options}
		if name == settingNodes {
			r.spec.Nodes, _ = strconv.Atoi(value)
			return r.validate(nil) == nil
		}
		_, ok := p.options[name]
		return ok && r.validate(map[string]string{name: value}) == nil
	})
}
