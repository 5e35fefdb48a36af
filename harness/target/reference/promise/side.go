package promise

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
)

// Side is how a configuration keeps the offsets of consumer groups beside the log.
type Side struct {
	On          bool // offsets=side
	ReverseSync bool
	Acts        bool // a follower coordinates while it does not reach the leader (follower-read=true)
}

const sideRows = "VMS-17, VRF-20"

var (
	staleOffsetTable = contract.Definition{
		Name:      "side-offsets/stale-table",
		Classes:   []checker.Class{checker.OffsetRegress, checker.TwoOwners, checker.StaleCommit},
		Condition: "offsets=side, and a promotion or a fault that can crash, damage or replace the group coordinator",
		Reason: "with offsets=side, committed offsets are saved and replicated only every few seconds, and the " +
			"coordinator failed or changed",
		Source: matrixSource + sideRows,
	}
	pendingOffsetsLost = contract.Definition{
		Name:      "side-offsets/pending-offsets-lost",
		Classes:   []checker.Class{checker.TornTransaction},
		Condition: "offsets=side, and the leader's process exits",
		Reason: "with offsets=side, the pending offsets of open transactions are kept only in memory, and the " +
			"coordinator restarted",
		Source: matrixSource + sideRows,
	}
)

// sidePermits returns when offsets beside the log may go back. The group's generation goes back
// with them, and may then be used twice.
func (c *Config) sidePermits(f *contract.Facts) (all []contract.Permit) {
	if !c.Side.On {
		return nil
	}
	spans := f.PromoteSpans(func(p *contract.Promotion) bool { return p.Group == 0 })
	spans = append(spans, f.DamageSpans(func(d *contract.Damage) bool { return d.Led && d.Group <= 0 })...)
	var restarts []contract.Span
	for i, s := range f.StrikeSpans() {
		if x := &f.Strikes[i]; x.Led && !x.Spares {
			restarts = append(restarts, s)
		}
		if c.setsBack(f, &f.Strikes[i]) {
			spans = append(spans, s)
		}
	}
	all = append(staleOffsetTable.Permits(spans), pendingOffsetsLost.Permits(restarts)...)
	for i := range all {
		all[i].Rows = sideRows
	}
	return all
}

// setsBack reports whether a group may get an older table of offsets because of one of the
// strikes of f.
func (c *Config) setsBack(f *contract.Facts, s *contract.Strike) bool {
	switch {
	case c.Mode != MasterSlave, f.Operated: // no note says for sure who led
		return true
	case s.Spares: // a follower may take the leader for dead
		return c.Side.Acts
	case !s.Led:
		return false
	case !s.Clean:
		return true
	}
	// A leader that stops writes its table, and copies it to the followers, unless another fault
	// keeps it from that. Only reverse sync brings back what a follower acknowledges meanwhile.
	for i := range f.Strikes {
		if o := &f.Strikes[i]; o != s && o.From-checker.Fenced <= s.Until && o.Until >= s.From-checker.Fenced {
			return true
		}
	}
	return c.Side.Acts && (!c.Side.ReverseSync || len(s.Nodes) > 1)
}
