package promise

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
)

// Side holds the settings for offsets=side, which stores consumer offsets in a table outside the
// replicated log, as RocketMQ does.
type Side struct {
	On bool // offsets=side
	// ReverseSync means that a returning leader copies offsets back from its followers.
	ReverseSync bool
	Acts        bool // a follower acts as coordinator while it cannot reach the leader (follower-read=true)
}

// sideRows are the rows of the verification matrix that describe offsets=side.
const sideRows = "VMS-17, VRF-20"

// The exemptions of offsets=side: anomalies that are allowed under the stated condition.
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

// sideOffsetExemptions returns the exemptions for periods in which the offset table may roll back.
// The consumer group's generation rolls back with it, and may then be reused.
func (c *Config) sideOffsetExemptions(f *contract.Facts) (all []contract.Permit) {
	if !c.Side.On {
		return nil
	}
	spans := f.PromoteSpans(func(p *contract.Promotion) bool { return p.Group == 0 })
	spans = append(spans, f.DamageSpans(func(d *contract.Damage) bool { return d.Led && d.Group <= 0 })...)
	var restarts []contract.Span
	for i, s := range f.StrikeSpans() {
		if injection := &f.Strikes[i]; injection.Led && !injection.Spares {
			restarts = append(restarts, s)
		}
		if c.mayRollBackOffsets(f, &f.Strikes[i]) {
			spans = append(spans, s)
		}
	}
	all = append(staleOffsetTable.Permits(spans), pendingOffsetsLost.Permits(restarts)...)
	for i := range all {
		all[i].Rows = sideRows
	}
	return all
}

// mayRollBackOffsets reports whether the injection s, an element of f.Strikes, may leave a consumer
// group with an older offset table.
func (c *Config) mayRollBackOffsets(f *contract.Facts, s *contract.Strike) bool {
	switch {
	case c.Mode != MasterSlave, f.Operated: // the history does not reliably identify the leader
		return true
	case s.Spares: // no process exited, but a follower may consider the leader dead
		return c.Side.Acts
	case !s.Led:
		return false
	case !s.Clean:
		return true
	}
	// In a clean shutdown, the leader saves its table and replicates it to the followers, unless a
	// concurrent fault prevents that. Only reverse sync recovers the commits that a follower
	// acknowledges while the leader is down.
	for i := range f.Strikes {
		if o := &f.Strikes[i]; o != s && o.From-checker.Fenced <= s.Until && o.Until >= s.From-checker.Fenced {
			return true
		}
	}
	return c.Side.Acts && (!c.Side.ReverseSync || len(s.Nodes) > 1)
}
