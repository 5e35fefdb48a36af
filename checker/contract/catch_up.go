package contract

// This file ends the exemptions for lost writes in a cluster that does not report its state, and so
// never shows that a damaged node has caught up.

import (
	"slices"

	"github.com/assay-project/assay/histories"
)

// permitsFor evaluates p.Permitted. If catch-ups cannot be observed, a loss is allowed only if it would be
// had each node caught up at its restart. A single node has. With several, any other loss that a later
// catch-up would allow is unspecified: a node that forgot its vote or its log can cause one at any time.
func (p Promise) permitsFor(f Facts) []Permit {
	neverCaughtUp := p.Permitted(f)
	isUnobserved := func(d Damage) bool {
		if p.SingleNode { // a recorded catch-up is later than the restart, and adds nothing to it
			return d.hasRestarted()
		}
		return d.hasRestarted() && d.Until == histories.Never && (len(f.Members) == 0 || d.isCrash)
	}
	if !slices.ContainsFunc(f.Damages, isUnobserved) {
		return neverCaughtUp
	}
	f.Damages, f.singleNode = slices.Clone(f.Damages), p.SingleNode
	for i, d := range f.Damages {
		if isUnobserved(d) {
			f.Damages[i].Until = f.restartTime(&d)
		}
	}
	certain := slices.DeleteFunc(slices.Clone(p.Permitted(f)), func(permit Permit) bool { return !permit.Class.IsLoss() })
	all := slices.Clone(certain)
	for _, permit := range neverCaughtUp {
		isSame := func(other Permit) bool { return other.Doubtful == permit.Doubtful && other.String() == permit.String() }
		switch {
		case !permit.Class.IsLoss():
			all = append(all, permit)
		case !p.SingleNode && !slices.ContainsFunc(certain, isSame):
			permit.Doubtful = true
			permit.Reason += "; the cluster does not report whether its nodes had caught up"
			all = append(all, permit)
		}
	}
	return all
}

// restartTime returns a time from which a damaged node's new process received every request. The heal is
// recorded only once the node is ready, and it may have acknowledged messages before. A single node
// needs nothing else to recover from a power loss, so its exemption ends when the restart begins.
func (f *Facts) restartTime(d *Damage) int64 {
	i := slices.IndexFunc(f.Strikes, func(s Strike) bool { return s.From == d.From && s.DownUntil > 0 })
	if i >= 0 && f.singleNode && d.Harm == histories.HarmUnsynced {
		return f.Strikes[i].DownUntil
	}
	return d.Over
}

// hasRestarted reports whether the node has restarted without some of its data. A corrupt disk is
// different, because it can lose data at any later restart.
func (d Damage) hasRestarted() bool {
	lostData := d.Harm == histories.HarmUnsynced || d.Harm == histories.HarmDisk
	return lostData && d.Over != histories.Never
}
