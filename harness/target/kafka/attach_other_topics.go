package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
)

// laggingNodes implements target.Attached.Lagging. It covers the topics that the user may describe.
func (ec *externalCluster) laggingNodes(ctx context.Context) ([]harness.NodeID, error) {
	ctx, cancel := context.WithTimeout(ctx, controllerRequestTimeout)
	defer cancel()
	metadata, err := (&kmsg.MetadataRequest{}).RequestWith(ctx, ec.client) // nil Topics means all
	if err != nil {
		return nil, fmt.Errorf("listing topics: %w", err)
	}
	var outOfSync []int32
	for _, t := range metadata.Topics {
		for _, p := range t.Partitions {
			outOfSync = append(outOfSync, slices.DeleteFunc(p.Replicas, func(id int32) bool { return slices.Contains(p.ISR, id) })...)
		}
	}
	slices.Sort(outOfSync)
	return nodeIDs(slices.Compact(outOfSync)), nil
}
