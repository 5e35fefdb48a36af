package nemesis

// This file has the situation in which a node starts for the first time. A wipe brings it about.

import (
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/records/crashsteps"
)

// wipeOnlyNode is the fault that renews a cluster of one node. No write precedes it, so it loses nothing.
const wipeOnlyNode = "wipe:" + RoleAll

// PrecedesWrites reports whether a step is injected before clients may write.
func PrecedesWrites(s harness.Strike) bool {
	return s.ID == 1 && s.Fault == wipeOnlyNode && crashsteps.IsFirstStart(s.Scenario)
}

// arrangeFirstStart is the part of arrange for crashsteps.FirstStart.
func (d *episodeDraft) arrangeFirstStart() (subject *harness.Strike) {
	if len(d.Cluster.Nodes()) > 1 {
		subject = d.inject(nil, "wipe:"+d.role(RoleFollower))
		d.heal(subject)
		return subject
	}
	d.require(d.template.ID == 0, "a run of its own")
	d.now = 0
	d.heal(d.inject(nil, wipeOnlyNode))
	return nil
}

// BeforeLoad implements harness.LoadPreparer.
func (n *Nemesis) BeforeLoad(s harness.Stage) {
	if len(n.plan.Strikes) > 0 && PrecedesWrites(n.plan.Strikes[0]) {
		n.allowWrites = sync.OnceFunc(s.SuspendWrites())
	}
}

// endFirstSuspension undoes BeforeLoad. It may be called again.
func (n *Nemesis) endFirstSuspension() {
	if n.allowWrites != nil {
		n.allowWrites()
	}
}
