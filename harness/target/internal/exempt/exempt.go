// Package exempt has exemptions that the guarantees of several targets share.
package exempt

import (
	"slices"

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

// LaggingVoters is for Raft systems in which a damaged node votes again at once. Together with a
// node that another fault has left behind, it can elect a leader that lacks the writes since that
// fault. Their loss is doubtful. Damage to a minority alone excuses nothing.
func LaggingVoters(s contract.Storage) contract.Rule {
	const reason = "a node voted after losing acknowledged data, while another fault had left a replica lagging"
	return contract.Doubtful(func(f contract.Facts) (all []contract.Permit) {
		for i := range f.Damages {
			d := &f.Damages[i]
			since := DisturbedSince(&f, d.From)
			if !s.Destroys(d) || since == d.From {
				continue
			}
			p := contract.Permits(checker.LostWrite, reason, f.DamageSpans(func(o *contract.Damage) bool { return o == d }))[0]
			p.Since = since - contract.LastFlush // a follower lags a little at any time
			all = append(all, p)
		}
		return all
	}).Through(contract.Failover)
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
