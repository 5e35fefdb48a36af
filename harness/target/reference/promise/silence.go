package promise

import (
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// silences reports whether a group may acknowledge nothing during a fault. A producer needs the
// leader, and the leader needs enough members for its copies. So faults of followers cause no
// silence while enough members are left. With too few, answers become weak after a while, but we
// permit silence too. A leader that degrades has to go on alone, unless it has only just begun.
func (c *Config) silences(o contract.Outage) bool {
	switch {
	case c.Mode == DLedger:
		return c.silencesElected(o)
	case c.Mode == ISR:
		return c.silencesInSync(o)
	case o.Led, o.Strike.Harm == histories.HarmLeadership:
		return true
	case o.Strike.CutsClients():
		return true
	}
	if c.degrades() && o.Lately == len(o.Strike.Nodes) && o.Strike.Harm == histories.HarmNone {
		return false
	}
	return o.Members-o.Struck < c.NeededCopies()
}

// endures is what a full or hanging disk adds to a failover.
func (c *Config) endures() time.Duration {
	switch c.Mode {
	case DLedger: // the leader waits so long for room before it hands over
		return 5 * time.Second
	case ISR: // it waits for room, may hand over the controller, and is waited for as a follower
		return 3 * time.Second
	}
	return 0
}
