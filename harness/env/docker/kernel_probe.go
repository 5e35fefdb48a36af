package docker

import (
	"context"
	"fmt"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/agent"
)

// probeKernel checks that the engine's kernel supports the network faults of the run. It installs a rule
// of each kind in one container, for an address that no container has, and removes it again.
func (c *Cluster) probeKernel(ctx context.Context, e *engine) error {
	n, nobody := c.nodes[0], c.subnet.Addr()
	for _, probe := range []struct {
		traits histories.Traits
		rule   agent.Rule
		needs  string
	}{
		{histories.CutsNetwork | histories.DropsPackets, agent.Rule{Loss: 0.5}, "drop packets, which partition and loss do with nf_tables"},
		{histories.DelaysNetwork, agent.Rule{DelayMin: time.Millisecond, DelayMax: time.Millisecond}, "delay packets, which slow does with NFQUEUE"},
	} {
		if !c.plannedFaults.Has(probe.traits) {
			continue
		}
		probe.rule.ID, probe.rule.Dir, probe.rule.Peer = "probe", agent.In, nobody
		_, err := e.installRules(ctx, n.name, agent.RuleSet{Rules: []agent.Rule{probe.rule}})
		if err == nil {
			_, err = e.installRules(ctx, n.name, agent.RuleSet{})
		}
		if err != nil {
			return fmt.Errorf("the engine's kernel cannot %s (choose other faults): %w", probe.needs, err)
		}
	}
	return nil
}
