package nemesis

// This file has the situation in which a node starts for the first time. A wipe brings it about.

import (
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/records/crashsteps"
)

// wipeOnlyNode is the fault that renews a cluster of one node. No write precedes it, so it loses nothing.
const wipeOnlyNode = "wipe:" + RoleAll

// firstStartWipes is the number of wipes before a crash at a step. A node that recovers from the first shows
// that the second is not why it fails after the crash.
const firstStartWipes = 2

// timeBetweenWipes exceeds checker.Fenced. Raft may lose writes if a voter is wiped sooner after another fault.
const timeBetweenWipes = 2200 * time.Millisecond

// PrecedesWrites reports whether a step is injected before clients may write.
func PrecedesWrites(s harness.Strike) bool {
	return s.ID <= firstStartWipes && s.Fault == wipeOnlyNode && crashsteps.IsFirstStart(s.Scenario)
}

// arrangeFirstStart is the part of arrange for crashsteps.FirstStart.
func (d *episodeDraft) arrangeFirstStart(isSurvey bool) (subject *harness.Strike) {
	wipe := func() *harness.Strike {
		switch {
		case len(d.Cluster.Nodes()) == 1:
			return d.inject(nil, wipeOnlyNode)
		case subject != nil:
			return d.injectOn(subject, "wipe")
		}
		subject = d.inject(nil, "wipe:"+d.role(RoleFollower))
		return subject
	}
	if len(d.Cluster.Nodes()) == 1 {
		d.require(d.template.ID == 0, "a run of its own")
		d.now = 0
	}
	d.heal(wipe())
	if !isSurvey {
		recovered := harness.When{Moment: harness.StateRecovered}
		if subject != nil {
			recovered.Later = timeBetweenWipes
		}
		second := wipe()
		second.When = d.await(recovered, decisiveRecoveryTime)
		d.heal(second)
	}
	return subject
}

// BeforeLoad implements harness.LoadPreparer.
func (n *Nemesis) BeforeLoad(s harness.Stage) {
	if len(n.plan.Strikes) > 0 && PrecedesWrites(n.plan.Strikes[0]) {
		n.allowWrites = sync.OnceFunc(s.SuspendWrites())
	}
}

// allowWritesAfter calls endFirstSuspension, unless a later step must precede the writes too.
func (n *Nemesis) allowWritesAfter(injected harness.Strike) {
	if !slices.ContainsFunc(n.plan.Strikes, func(s harness.Strike) bool { return s.ID > injected.ID && PrecedesWrites(s) }) {
		n.endFirstSuspension()
	}
}

// endFirstSuspension undoes BeforeLoad. It may be called again.
func (n *Nemesis) endFirstSuspension() {
	if n.allowWrites != nil {
		n.allowWrites()
	}
}
