package contract

// This file derives the exemptions of a system that keeps messages only across a clean shutdown. Its
// rules describe what a power loss may destroy, and any crash may destroy the same.

import (
	"slices"

	"github.com/assay-project/assay/histories"
)

// bufferedPermits replaces permitsFor if p.Buffered is set. A crash extends only the exemptions for
// losses: the node must still start again.
func (p Promise) bufferedPermits(f Facts) []Permit {
	all := slices.DeleteFunc(slices.Clone(p.permitsFor(f)), func(permit Permit) bool { return permit.Class.IsLoss() })
	f = f.withLostBuffers()
	for _, permit := range p.permitsFor(f) {
		if !permit.Class.IsLoss() {
			continue
		}
		if permit.Mechanism == UnflushedData { // what the disk dropped does not limit the loss
			permit.Mechanism = LostDisk
		}
		followsCrash := slices.ContainsFunc(f.Damages, func(d Damage) bool { return d.isCrash && d.From == permit.From })
		if followsCrash && !permit.Doubtful && permit.Mechanism != Failover && permit.Mechanism != UncleanElection {
			permit.Name, permit.Source, permit.Reason = noCleanShutdown.Name, noCleanShutdown.Source, noCleanShutdown.Reason
		}
		all = append(all, permit)
	}
	return all
}

// withLostBuffers returns the facts as if each crash were a power loss of unknown extent.
func (f *Facts) withLostBuffers() Facts {
	extended := *f
	extended.Damages = slices.Clone(f.Damages)
	for i := range extended.Damages {
		extended.Damages[i].Dropped = nil
	}
	for _, s := range f.Strikes {
		isDamage := func(d Damage) bool { return d.From == s.From && d.Harm.DestroysData() }
		if !s.Crashes || slices.ContainsFunc(f.Damages, isDamage) {
			continue
		}
		for _, node := range s.Nodes {
			extended.Damages = append(extended.Damages, Damage{
				Harm: histories.HarmUnsynced, Node: node, Group: f.soleGroup(), Led: s.Led,
				From: s.From, Over: s.Until, Until: histories.Never, isCrash: true,
			})
		}
	}
	return extended
}

// soleGroup returns the only replication group, or else AnyGroup.
func (f *Facts) soleGroup() int {
	if len(f.Members) == 1 && f.Members[0] != nil {
		return 0
	}
	return AnyGroup
}
