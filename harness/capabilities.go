package harness

import (
	"slices"
	"time"
)

// Composed is a Cluster whose capabilities (optional interfaces, such as Killer) come from several
// values, such as its environment and the admin client of the system under test.
type Composed interface {
	// Parts returns the values that provide capabilities. Can returns the first match. A cluster
	// with capabilities of its own includes itself.
	Parts() []any
}

// Can returns a capability of a cluster (Killer, Network, Groups, Promoter, ...), and whether the
// cluster has it. Do not use a type assertion instead: it misses the capabilities of the cluster's
// Parts.
func Can[T any](c Cluster) (capability T, ok bool) {
	composed, isComposed := c.(Composed)
	if !isComposed {
		capability, ok = c.(T)
		return capability, ok
	}
	for _, part := range composed.Parts() {
		if capability, ok = part.(T); ok {
			return capability, true
		}
	}
	return capability, false
}

// GroupsOf returns the members of each replication group. A cluster without Groups is a single
// group of all nodes except the auxiliary ones.
func GroupsOf(c Cluster) [][]NodeID {
	if g, ok := Can[Groups](c); ok {
		return g.Groups()
	}
	auxiliary := HelpersOf(c)
	return [][]NodeID{slices.DeleteFunc(c.Nodes(), func(n NodeID) bool { return slices.Contains(auxiliary, n) })}
}

// Deployment is a cluster that describes the special roles of its nodes, and their start.
type Deployment interface {
	// Helpers returns the auxiliary nodes, such as name servers, which store no messages and belong
	// to no replication group. A fault affects one only if it is selected explicitly, as in
	// "kill:helper".
	Helpers() []NodeID
	// NonVoters returns the members whose copies count toward no quorum, such as ZooKeeper's
	// observers. The fault roles that refer to a replication group, such as majority, select only
	// the other members.
	NonVoters() []NodeID
	// StartTime returns how long a node may take from its start until it serves, or 0 if it is
	// ready soon after Killer.Boot. The run's timeouts are extended by that time, and a fault then
	// counts as healed only when its nodes respond again.
	StartTime() time.Duration
}

// HelpersOf returns the auxiliary nodes of a cluster, if any.
func HelpersOf(c Cluster) []NodeID {
	if h, ok := Can[Deployment](c); ok {
		return h.Helpers()
	}
	return nil
}

// StartTimeOf returns the StartTime of a Deployment, and 0 for any other cluster.
func StartTimeOf(c Cluster) time.Duration {
	if s, ok := Can[Deployment](c); ok {
		return s.StartTime()
	}
	return 0
}

// Timeouts are the failure detection times of a system. Scenarios (scripted fault schedules) scale
// the duration of their faults accordingly.
type Timeouts struct {
	Election time.Duration // how long a leader may be unreachable before it is replaced
	Lag      time.Duration // how long a leader waits for a follower before it continues without it
}

// Feature is an aspect of a cluster's configuration that only specific faults exercise.
type Feature string

// Features for which --nemesis swarm has targeted scenarios.
const (
	FeatureCheckpoints   Feature = "checkpoints"    // a node starts from a checkpoint instead of its whole log
	FeatureEligible      Feature = "eligible"       // some replicas outside the ISR can be elected without data loss
	FeatureFollowerReads Feature = "follower-reads" // consumers fetch from followers
	FeatureLease         Feature = "lease"          // a leader serves reads without contacting its followers
	FeatureRetention     Feature = "retention"      // old messages are removed during the run
	FeatureTimeout       Feature = "timeout"        // a leader responds differently when replication times out
	FeatureTrims         Feature = "trims"          // clients delete the oldest messages (DeleteRecords)
	FeatureUnclean       Feature = "unclean"        // unclean leader election is enabled
	FeatureUnflushed     Feature = "unflushed"      // replicas acknowledge writes before flushing them
)

// FeatureReporter is a cluster that reports the features of its configuration.
type FeatureReporter interface {
	Features() []Feature
}
