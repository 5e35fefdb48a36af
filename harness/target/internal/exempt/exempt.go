// Package exempt has exemptions that the guarantees of several targets share.
package exempt

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// ByHarm marks each permit of a rule with the mechanism of the damage at which it begins. flush
// names the settings on which the loss of unflushed data depends.
func ByHarm(rule contract.Rule, flush ...string) contract.Rule {
	return func(f contract.Facts) (all []contract.Permit) {
		for _, p := range rule(f) {
			is := func(harm histories.Harm) bool {
				return slices.ContainsFunc(f.Damages, func(d contract.Damage) bool { return d.From == p.From && d.Harm == harm })
			}
			switch one := []contract.Permit{p}; {
			case is(histories.HarmBits):
				all = append(all, contract.Through(contract.Corruption, one)...)
			case is(histories.HarmDisk):
				all = append(all, contract.Through(contract.LostDisk, one)...)
			default:
				all = append(all, contract.Through(contract.UnflushedData, one, flush...)...)
			}
		}
		return all
	}
}

// LaggingVoter declares the exemption that a target passes to LaggingVoters. setting is the
// configuration in which it applies.
func LaggingVoter(name, setting, source string) contract.Definition {
	return contract.Definition{
		Name:    name,
		Classes: []checker.Class{checker.LostWrite},
		Condition: setting + ": a node loses data while an earlier fault has left a replica lagging. Covers only the writes since " +
			"that fault",
		Reason:      "a node voted after losing acknowledged data, while another fault had left a replica lagging",
		Source:      source,
		Mechanism:   contract.Failover,
		Unspecified: true,
	}
}

// LaggingVoters is for Raft systems in which a damaged node votes again at once. Together with a
// node that another fault has left behind, it can elect a leader that lacks the writes since that
// fault. Damage to a minority alone excuses nothing.
func LaggingVoters(s contract.Storage, exemption contract.Definition) contract.Rule {
	return func(f contract.Facts) (all []contract.Permit) {
		for i := range f.Damages {
			d := &f.Damages[i]
			since := DisturbedSince(&f, d.From)
			if !s.Destroys(d) || d.DroppedNothing() || since == d.From {
				continue
			}
			p := exemption.Permits(f.DamageSpans(func(o *contract.Damage) bool { return o == d }))[0]
			p.Since = since - contract.LastFlush // a follower lags a little at any time
			all = append(all, p)
		}
		return all
	}
}

// DisturbedSince returns the start of the series of faults that leads up to a time without a pause
// for recovery. If there is none, it returns that time.
func DisturbedSince(f *contract.Facts, at int64) int64 {
	for _, s := range slices.Backward(f.Strikes) {
		if s.From < at && s.Until >= at-checker.Fenced {
			at = s.From
		}
	}
	return at
}

const (
	// shutdownTimeout is the shortest time that an environment waits after SIGTERM before it kills.
	shutdownTimeout = int64(10 * time.Second)
	// startupTime is how long a restarted node may need until it can shut down cleanly.
	startupTime = int64(30 * time.Second)
)

// StoppedCleanly reports whether a node certainly completed a clean shutdown in a fault. The fault
// must be too short for the node to have been killed, and the node must not have been recovering
// from another restart or a disk fault.
func StoppedCleanly(f *contract.Facts, s *contract.Strike, node string) bool {
	if !s.Clean || s.Until-s.From >= shutdownTimeout {
		return false
	}
	since, exits := DisturbedSince(f, s.From)-startupTime, 0
	for _, o := range f.Strikes {
		if !o.Spares && o.From <= s.Until && o.Until >= since && slices.Contains(o.Nodes, node) {
			exits++
		}
	}
	return exits == 1
}
