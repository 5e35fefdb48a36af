// Package exempt has exemptions that several systems under test share. An exemption
// (contract.Permit) allows an anomaly, such as a lost write, for a period after a fault. A
// contract.Rule computes exemptions from a run's fault injections (Strikes) and their effects on
// disks (Damages).
package exempt

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
)

// LaggingVoterDefinition defines the exemption that a target passes to LaggingVoterRule. setting
// describes the configuration in which it applies.
func LaggingVoterDefinition(name, setting, source string) contract.Definition {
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

// LaggingVoterRule returns the exemption rule for Raft systems in which a node votes again
// immediately after losing data. Together with a node that lags because of another fault, it can
// elect a leader that lacks the writes since that fault. Data loss on a minority, without another
// fault, is not exempted.
func LaggingVoterRule(s contract.Storage, exemption contract.Definition) contract.Rule {
	return func(f contract.Facts) (all []contract.Permit) {
		for i := range f.Damages {
			d := &f.Damages[i]
			since := FaultSeriesStart(&f, d.From)
			if !s.Destroys(d) || d.DroppedNothing() || d.Replaced || since == d.From {
				continue
			}
			p := exemption.Permits(f.DamageSpans(func(o *contract.Damage) bool { return o == d }))[0]
			p.Since = since - contract.LastFlush // a follower lags a little at any time
			all = append(all, p)
		}
		return all
	}
}

// FaultSeriesStart returns the start of the series of faults that leads up to the given time
// without a pause for recovery. If there is no such series, it returns the given time.
func FaultSeriesStart(f *contract.Facts, at int64) int64 {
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
	since, exits := FaultSeriesStart(f, s.From)-startupTime, 0
	for _, o := range f.Strikes {
		if !o.Spares && o.From <= s.Until && o.Until >= since && slices.Contains(o.Nodes, node) {
			exits++
		}
	}
	return exits == 1
}
