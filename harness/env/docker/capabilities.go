package docker

import (
	"fmt"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// Parts returns the values that implement the cluster's optional interfaces (capabilities):
// container faults, the target's admin client, and disk faults if they are enabled. It implements
// harness.Composed.
func (c *Cluster) Parts() []any {
	parts := target.Parts(c, c.sys, c.stateIfDown)
	if c.disks != nil {
		parts = append(parts, c.disks)
	}
	return parts
}

// stateIfDown returns the state of a node that is known to be down, so that callers need not wait
// for a request to time out. A node that exited unexpectedly has the role harness.RoleFailed.
func (c *Cluster) stateIfDown(id harness.NodeID) (harness.NodeState, bool) {
	n, err := c.findNode(id)
	if err != nil {
		return harness.NodeState{}, false
	}
	down := n.down.Load()
	if down == nil {
		return harness.NodeState{}, false
	}
	s := harness.NodeState{Detail: fmt.Sprintf("node %s is down: %s", id, down.reason)}
	if down.unexpected {
		s.Role = harness.RoleFailed
		s.Cause, _ = n.disk.exitCause.Load().(histories.Cause)
	}
	return s, true
}

// Panics returns the panics found in the nodes' logs. It needs Config.LogDir, and implements
// harness.Panicker.
func (c *Cluster) Panics() []harness.Panic { return fleet.Panics(c.logDir, c.sys.Nodes) }
