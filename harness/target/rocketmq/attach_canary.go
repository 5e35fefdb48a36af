package rocketmq

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness/target"
)

// This file reopens the topic of a canary, which is a continuous check that survives its restarts.

// topicID lists the topic's broker groups, for target.Attached.TopicID. They determine the queue of
// each partition. RocketMQ has no topic ids, so only its messages show that a topic was recreated.
func (a *attachedCluster) topicID() string {
	return cmp.Or(a.remote.SavedTopicID, strings.Join(a.groupNames[:len(a.groups)], ","))
}

// findSavedQueues is like fetchRoute, but returns the broker groups that the canary has saved. A
// route omits the groups that are down, so only a group's brokers can show that the topic is gone.
func (a *attachedCluster) findSavedQueues(ctx context.Context) (groups []string, queues int, err error) {
	if _, err := a.discover(ctx, nil); err != nil {
		return nil, 0, err
	}
	groups = strings.Split(a.remote.SavedTopicID, ",")
	routed, queues, routeErr := a.fetchRoute(ctx, groups)
	var lacking []int // indexes of groups
	for i, name := range groups {
		switch group := slices.Index(a.groupNames, name); {
		case group < 0:
			return nil, 0, fmt.Errorf("%w: no broker of %s is registered with the name server", target.ErrUnavailable, name)
		case a.isTopicMissing(ctx, a.queryGroup(ctx, group, false)):
			lacking = append(lacking, i)
		case routeErr != nil, !slices.Contains(routed, name):
			return nil, 0, fmt.Errorf("%w: the name server has no route to topic %s on %s", target.ErrUnavailable, a.remote.Topic, name)
		}
	}
	switch len(lacking) {
	case 0:
		return groups, queues, nil
	case len(groups):
		return nil, 0, target.ErrNoTopic
	}
	var missing target.MissingPartitionsError
	for part := range queues * len(groups) {
		if slices.Contains(lacking, part%len(groups)) {
			missing = append(missing, int32(part))
		}
	}
	return nil, 0, missing
}
