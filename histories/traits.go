package histories

import (
	"fmt"
	"slices"
	"strings"
)

// Traits is a bit set that says how a fault acts, whereas Harm says which data it can destroy. Each
// injection (Strike) records both. Checkers use them instead of the fault's name, which is only a
// label. A fault lasts until the harness undoes it, which is called the heal.
type Traits uint32

// The zero Traits means "not recorded", as in histories before format 4.
const (
	Unclassified Traits = 1 << iota // none of the other traits is known to apply

	Crashes      // the process is killed and stays down until the heal
	Restarts     // the process is stopped and restarted
	StopsCleanly // the process may shut down gracefully (SIGTERM)
	Freezes      // the process is paused until the heal

	CutsNetwork     // links between nodes are cut: a network partition
	CutsOtherLinks  // links are also cut between nodes that the injection does not list
	CutsOneWay      // the links are cut in one direction only
	CutsClients     // clients may be unable to reach any node, listed or not
	DelaysNetwork   // packets or messages arrive late
	DropsPackets    // some packets or messages are dropped
	SelectsMessages // only one type of protocol message is affected
	SelectsRare     // only messages that are not sent during steady operation are affected

	DelaysDisk     // disk writes or syncs take longer
	HangsDisk      // no sync completes before the heal
	FailsReads     // the disk fails reads but not writes, so no data is lost
	LosesMetadata  // a state file is deleted, and the log stays intact
	RestoresBackup // the disk is replaced with an older copy
	Repairs        // the harness wipes a node to repair earlier corruption

	Promotes        // an operator promotes a leader, possibly by force
	ElectsPreferred // an operator requests a preferred leader election
	RemovesMember   // the node is removed from its replication group
	ChangesConfig   // only a topic's settings change; no node is disturbed

	TargetsLeader // the node was chosen because it was a leader

	ShiftsClock // the node's wall clock jumps, and jumps back at the heal

	SelectsClients   // only requests of clients, or their responses, are affected
	ReordersRequests // a client's request may reach the broker after its later requests

	FailsSyncs // the disk fails syncs; the node may exit, so Unclassified can apply too

	allTraits = 1<<iota - 1
)

// traitNames has the JSON names of the traits, in the order of their bits.
var traitNames = [...]string{
	"unclassified",
	"crashes", "restarts", "stops-cleanly", "freezes",
	"cuts-network", "cuts-other-links", "cuts-one-way", "cuts-clients",
	"delays-network", "drops-packets", "selects-messages", "selects-rare",
	"delays-disk", "hangs-disk", "fails-reads", "loses-metadata", "restores-backup", "repairs",
	"promotes", "elects-preferred", "removes-member", "changes-config",
	"targets-leader",
	"shifts-clock",
	"selects-clients", "reorders-requests",
	"fails-syncs",
}

// Has reports whether t includes at least one of the given traits.
func (t Traits) Has(anyOf Traits) bool { return t&anyOf != 0 }

// Known reports whether t contains only the traits defined above.
func (t Traits) Known() bool { return t&^allTraits == 0 }

// String returns the names of the traits, separated by commas.
func (t Traits) String() string {
	var names []string
	for i, name := range traitNames {
		if t.Has(1 << i) {
			names = append(names, name)
		}
	}
	return strings.Join(names, ",")
}

// MarshalText encodes the traits as comma-separated names.
func (t Traits) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. An unknown trait is an error, because ignoring
// it could change the verdict.
func (t *Traits) UnmarshalText(b []byte) error {
	*t = 0
	if len(b) == 0 {
		return nil
	}
	for name := range strings.SplitSeq(string(b), ",") {
		i := slices.Index(traitNames[:], name)
		if i < 0 {
			return fmt.Errorf("unknown trait %q (want one of %q)", name, traitNames)
		}
		*t |= 1 << i
	}
	return nil
}

// Has reports whether the fault has at least one of the given traits.
func (s *Strike) Has(anyOf Traits) bool { return s.Traits.Has(anyOf) }

// FailsReads reports whether the fault fails disk reads. Unlike a failed sync, that loses no data.
func (s *Strike) FailsReads() bool { return s.Has(FailsReads) }

// CutsClients reports whether the fault may keep clients from reaching any node.
func (s *Strike) CutsClients() bool { return s.Has(CutsClients) }

// Stops reports whether the nodes are down or paused until the heal, and then return with all their
// synced data. A node that is only slow or partitioned may keep responding.
func (s *Strike) Stops() bool {
	intact := s.Harm == HarmNone || s.Harm == HarmUnsynced
	return intact && s.Has(Crashes|StopsCleanly|Freezes) && !s.Has(Restarts)
}
