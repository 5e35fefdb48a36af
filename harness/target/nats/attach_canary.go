package nats

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/harness/target"
)

// This file reopens the streams of a canary, which is a continuous check that survives its restarts.

// topicID lists the creation times of the streams, for target.Attached.TopicID.
func (a *attachedCluster) topicID() string { return "created " + strings.Join(a.created, ",") }

func (a *attachedCluster) isResumed() bool { return a.remote.SavedTopicID != "" }

// inspectStreams reads the settings of the streams that a canary created earlier, and returns the
// end offsets of those that the run uses.
func (a *attachedCluster) inspectStreams(ctx context.Context) (ends []int64, err error) {
	a.partitions, a.created = int32(strings.Count(a.remote.SavedTopicID, ",")+1), nil
	leaders, view := a.pollAll(ctx, a.statePollers)
	for part := range a.partitions {
		info, hasLeader := leaders[part]
		if !hasLeader && !slices.Contains(view.Missing, part) {
			return nil, fmt.Errorf("%w: stream %s has no leader", target.ErrUnavailable, a.streamName(part))
		}
		a.created, ends = append(a.created, info.Created), append(ends, info.State.Last)
	}
	if len(leaders) == 0 {
		return nil, target.ErrNoTopic
	}
	if len(view.Missing) > 0 {
		return nil, target.MissingPartitionsError(view.Missing)
	}
	a.replicas = leaders[0].Config.Replicas
	if stated := a.userOptions[OptReplicas]; stated != "" && stated != strconv.Itoa(a.replicas) {
		return nil, fmt.Errorf("stream %s has %s=%d instead of %s", a.streamName(0), OptReplicas, a.replicas, stated)
	}
	if a.remote.Partitions > len(ends) {
		return nil, fmt.Errorf("topic %s has fewer than %d streams", a.remote.Topic, a.remote.Partitions)
	}
	a.partitions = int32(cmp.Or(a.remote.Partitions, len(ends)))
	return ends[:a.partitions], nil
}
