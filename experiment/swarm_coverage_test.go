package experiment

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/nemesis"
)

// intentionalGaps maps patterns for the choices that swarm deliberately never makes to the reason.
func intentionalGaps() map[string]string {
	return map[string]string{
		`option (message\.max\.bytes|message\.timestamp\.after\.max\.ms|socket\.request\.max\.bytes)$`: "they reject requests before replication sees them",
		`option acks=0$`: "alone it acknowledges nothing that could be lost; acks=ladder has such producers",
		`option (offsets|reverse-sync|group)\b|:coordinator$`:            "they concern only the group workload",
		`option transaction(al)?\.|:txn-coordinator$`:                    "they concern only the txn workload",
		`option controllers=1$`:                                          "each fault at the only controller stops all elections",
		`fault (corrupt|fsync|full|unreadable|wipe):(majority|all|isr)$`: "without an intact replica there is nothing to check",
		`fault \w+:(helper|everything)$`:                                 "auxiliary nodes are selected only by name; the controller role covers a dedicated controller",
		`fault clock\b`:                                                  "it is selected only by name",
		`fault (hold|drop)[:/]`:                                          "only scenarios use them; at random times they act like network partitions",
		`fault (kill|pause|power|restart)@(begun|asked|alone)$`:          "these triggers fire only when a scenario provokes them",
	}
}

// choiceCoverage maps each option, value and fault that is possible in a mode to whether any seed
// chose it.
type choiceCoverage map[string]bool

func (c choiceCoverage) addPossible(choice string) { c[choice] = c[choice] || false }

// recordChoices marks the options and faults of one seed as covered.
func (c choiceCoverage) recordChoices(t *testing.T, p *Prepared) {
	for _, o := range slices.Concat(p.target.Options, p.workloadDef.Options) {
		value, ok := p.options[o.Name]
		if !ok || !o.In(p.config.Mode) {
			continue
		}
		c["option "+o.Name] = c["option "+o.Name] || value != o.Default
		c["option "+o.Name+"="+value] = true
		for _, v := range slices.Concat(o.Values, o.Swarm) {
			c.addPossible("option " + o.Name + "=" + v)
		}
	}
	for _, text := range nemesis.FaultsOf(p.plan) {
		spec, err := p.faults.Parse(text)
		require.NoError(t, err)
		for _, suffix := range []string{":" + spec.Role, "/" + spec.Shape, "@" + string(spec.Moment)} {
			c["fault "+spec.Name+suffix] = true
		}
		c["fault "+spec.Name] = true
		if spec.WithClients {
			c["fault "+spec.Name+"/with-clients"] = true
		}
	}
}

// addSupportedFaults adds the faults, roles, variants and triggers that a seed's cluster supports.
func (c choiceCoverage) addSupportedFaults(t *testing.T, p *Prepared) {
	cluster, err := p.idleCluster()
	require.NoError(t, err)
	for _, info := range p.faults.Infos() {
		info = withParsableVariants(p.faults, info)
		suffixes := []string{""}
		for _, role := range info.Roles {
			suffixes = append(suffixes, ":"+role)
		}
		for _, variant := range info.Shapes {
			suffixes = append(suffixes, "/"+variant)
		}
		for _, trigger := range info.Moments {
			if _, hasISR := harness.Can[harness.Partitioned](cluster); hasISR && trigger == harness.MomentRecorded {
				continue // this trigger never fires in such a cluster
			}
			suffixes = append(suffixes, "@"+string(trigger))
		}
		for _, suffix := range suffixes {
			faults, err := p.faults.Faults(info.Name + suffix)
			require.NoError(t, err)
			if faults[0].Supports(cluster) == nil {
				c.addPossible("fault " + info.Name + suffix)
			}
		}
	}
}

// unexplainedGaps returns the uncovered choices that intentionalGaps does not list. It deletes each
// pattern that matched from unused.
func (c choiceCoverage) unexplainedGaps(unused map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c)), func(choice string) bool {
		for pattern := range intentionalGaps() {
			if !c[choice] && regexp.MustCompile(pattern).MatchString(choice) {
				delete(unused, pattern)
				return true
			}
		}
		return c[choice]
	})
}

func TestSwarmVariesOffsetStorage(t *testing.T) {
	catalog := Standard()
	for workload, want := range map[string][]string{"log": {" "}, "group": {"log ", "log false", "side false", "side true"}} {
		chosen := make(map[string]bool)
		for seed := range uint64(40) {
			s := swarmSpec(seed + 1)
			s.Workload = workload
			p, err := catalog.lookUpComponents(s)
			require.NoError(t, err)
			require.NoError(t, p.randomizeSettings())
			chosen[p.Options["offsets"]+" "+p.Options["reverse-sync"]] = true
		}
		require.Equal(t, want, slices.Sorted(maps.Keys(chosen)), workload)
	}
}

// In each mode, 2,000 seeds cover every option, value, fault, role, variant and scenario, and every
// valid pair of settings and faults. The first 40 seeds, which are run against the mutants, cover
// nearly every scenario. The test only generates plans.
func TestSwarmCoversEveryChoice(t *testing.T) {
	trials.Integration(t, "long sweep")
	const seeds, standardSeeds = 2000, 40
	catalog, unused := Standard(), intentionalGaps()
	var uncovered []string
	seenEarly := make(map[string]bool)
	for _, mode := range catalog.Targets[0].Modes {
		c, pairs := make(choiceCoverage), pairCoverage{make(map[string][]*Prepared), make(map[[2]string]bool)}
		for seed := uint64(1); seed <= seeds; seed++ {
			s := swarmSpec(seed)
			s.Mode = mode.Name
			p, err := catalog.lookUpComponents(s)
			require.NoError(t, err)
			require.NoError(t, p.randomizeSettings())
			require.NoError(t, p.configure(), "mode %s, seed %d", mode.Name, seed)
			p.plan, err = p.swarmPlan(func(scenario string) { seenEarly[scenario] = seenEarly[scenario] || seed <= standardSeeds })
			require.NoError(t, err)
			pairs.recordChoices(t, p)
			// With failover=controller, the cluster supports the faults of isr mode, and they are
			// counted in that mode.
			c.recordChoices(t, p)
			if seed <= standardSeeds && p.options["failover"] != "controller" {
				c.addSupportedFaults(t, p)
			}
		}
		for _, choice := range append(c.unexplainedGaps(unused), pairs.missing(t)...) {
			uncovered = append(uncovered, mode.Name+": "+choice)
		}
	}
	for seed := range uint64(standardSeeds) {
		s := swarmSpec(seed + 1)
		s.Workload, s.Mode = "txn", "isr"
		p, err := catalog.prepare(s)
		require.NoError(t, err)
		_, err = p.swarmPlan(func(scenario string) {
			if _, seen := seenEarly[scenario]; !seen {
				seenEarly[scenario] = true
			}
		})
		require.NoError(t, err)
	}
	var late []string
	for _, scenario := range nemesis.Scenes() {
		switch early, seen := seenEarly[scenario]; {
		case !seen:
			uncovered = append(uncovered, "scenario "+scenario)
		case !early:
			late = append(late, scenario)
		}
	}
	t.Logf("scenarios that the first %d seeds do not cover: %q", standardSeeds, late)
	require.LessOrEqual(t, len(late), len(seenEarly)/10, "the first seeds cover too few scenarios")
	require.Empty(t, strings.Join(uncovered, "\n"), "swarm must cover these, or intentionalGaps must list them")
	require.Empty(t, unused, "these entries of intentionalGaps are obsolete")
}
