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

// pairs has what the seeds of a mode drew together. A setting is written NAME=VALUE, and a fault by
// its name.
type pairs struct {
	with map[string][]*prepared // the first seeds that drew something
	met  map[[2]string]bool     // in alphabetical order
}

func (c *pairs) drew(t *testing.T, p *prepared) {
	// Values that are not in the lists come with a setup, and only with the rest of it.
	var all []string
	if p.Nodes <= 5 {
		all = append(all, settingNodes+"="+strconv.Itoa(p.Nodes))
	}
	for _, o := range slices.Concat(p.target.Options, p.kind.Options) {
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
		if len(c.with[a]) < 10 {
			c.with[a] = append(c.with[a], p)
		}
		for _, b := range all[i+1:] {
			c.met[[2]string{a, b}] = true
		}
	}
}

// missing returns the pairs that could be, and that no seed drew.
func (c *pairs) missing(t *testing.T) (never []string) {
	all := slices.Sorted(maps.Keys(c.with))
	for i, a := range all {
		for _, b := range all[i+1:] {
			if !c.met[[2]string{a, b}] && (c.admits(t, a, b) || c.admits(t, b, a)) {
				never = append(never, a+" with "+b)
			}
		}
	}
	return never
}

// admits reports whether a seed that drew one thing could have another one, too.
func (c *pairs) admits(t *testing.T, drawn, other string) bool {
	name, value, isSetting := strings.Cut(other, "=")
	if isSetting && (strings.HasPrefix(drawn, name+"=") || !strings.Contains(drawn, "=")) {
		return false // the fault is asked instead
	}
	return slices.ContainsFunc(c.with[drawn], func(p *prepared) bool {
		if !isSetting {
			cluster, err := p.idleCluster()
			require.NoError(t, err)
			return slices.ContainsFunc(nemesis.FaultsOf(c.with[name][0].plan), func(text string) bool {
				spec, _ := p.faults.Parse(text)
				faults, err := p.faults.Faults(text)
				return err == nil && spec.Name == name && faults[0].Supports(cluster) == nil
			})
		}
		d := drawing{catalog: p.catalog, spec: p.Spec, target: p.target, workload: p.kind, mode: p.config.Mode, options: p.Options}
		if name == settingNodes {
			d.spec.Nodes, _ = strconv.Atoi(value)
			return d.valid(nil) == nil
		}
		_, has := p.options[name]
		return has && d.valid(map[string]string{name: value}) == nil
	})
}
