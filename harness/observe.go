package harness

import (
	"context"
	"slices"

	"github.com/assay-project/assay/histories"
)

// PartitionObserver is a cluster whose partitions can be observed from outside. A target's admin client
// may implement it. The harness calls it in all environments that run in real time. Without it, the
// harness samples only the leaders, from Groups.
type PartitionObserver interface {
	// ObservePartitions returns each node's view of the run's partitions. It must query the nodes
	// in parallel and without caching, skip the unresponsive ones that Silent(ctx) lists, and
	// return partial results when ctx ends. It omits unknown values. The harness sets the request
	// and response times (Asked and Answered). Calls may be concurrent. A single observation whose
	// Part is histories.Unset applies to all partitions.
	ObservePartitions(ctx context.Context) []histories.Observation
}

// SettingsObserver is a cluster that reports its effective settings. A target's admin client may
// implement it.
type SettingsObserver interface {
	// ObserveSettings is called once before the load, when the topics exist.
	ObserveSettings(ctx context.Context) []histories.EffectiveSetting
}

// leaderObserver derives the leader of each partition from the states of its replication group.
type leaderObserver struct {
	groups     Groups
	partitions func() []int32
}

// ObservePartitions implements PartitionObserver.
func (o leaderObserver) ObservePartitions(ctx context.Context) (all []histories.Observation) {
	groups, partitions := o.groups.Groups(), o.partitions()
	for group, members := range groups {
		responsive := slices.DeleteFunc(slices.Clone(members), func(n NodeID) bool { return slices.Contains(Silent(ctx), n) })
		states, err := States(ctx, o.groups, group, responsive)
		if err != nil {
			continue // the recovery reports it
		}
		observation := observationOf(states)
		for _, part := range partitions {
			if histories.GroupOf(part, len(groups)) == group {
				observation.Part = part
				all = append(all, observation)
			}
		}
	}
	return all
}

// observationOf lists deposed leaders in Logs, with an unknown log end. It names no leader if two share an
// epoch, unless the system has no epochs and one of them acknowledged a later write. Without epochs, it then
// lists them all.
func observationOf(states []NodeState) (o histories.Observation) {
	leader, _ := LeaderOf(states)
	isAmbiguous := leader.Superseded // its successor does not respond
	for _, s := range states {
		if s.Up && s.Role == RoleLeader && s.Node != leader.Node {
			o.Logs = append(o.Logs, histories.ReplicaLog{Node: string(s.Node), AtLeast: true, Leads: true})
			isDeposed := s.Epoch < leader.Epoch || s.Epoch == 0 && s.LastWrite.Before(leader.LastWrite)
			isAmbiguous = isAmbiguous || !isDeposed
		}
	}
	if isAmbiguous && leader.Epoch == 0 && len(o.Logs) > 0 {
		o.Logs = append(o.Logs, histories.ReplicaLog{Node: string(leader.Node), AtLeast: true, Leads: true})
		return o
	}
	if isAmbiguous {
		return histories.Observation{}
	}
	o.Leader = string(leader.Node)
	if leader.Epoch != 0 {
		o.Epoch = &leader.Epoch
	}
	return o
}
