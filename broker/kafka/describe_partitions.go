package kafka

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

func describePartitionsAPI() api {
	return api{
		key: kmsg.DescribeTopicPartitions, min: 0, max: 0,
		schema: schema{fields: []field{list(str()), bytesN(4), nullable(str(), bytesN(4))}, flexible: 0},
		handle: handler(describePartitions),
	}
}

// mostDescribed is how many partitions an answer has at most, as with Kafka.
const mostDescribed = 2000

// describePartitions describes the partitions of the topics asked for, or of all, in the order of
// their names, from the cursor on. Where it stops before the end, it says where to go on (KIP-966).
func describePartitions(ctx context.Context, s *Server, req *kmsg.DescribeTopicPartitionsRequest, resp *kmsg.DescribeTopicPartitionsResponse) {
	view := s.backend.Cluster(ctx)
	index := indexTopics(view.Topics)
	var names []string
	for i := range req.Topics {
		names = append(names, req.Topics[i].Topic)
	}
	if len(names) == 0 {
		for i := range view.Topics {
			names = append(names, view.Topics[i].Name)
		}
	}
	slices.Sort(names)
	from := kmsg.NewDescribeTopicPartitionsRequestCursor()
	if req.Cursor != nil {
		from = *req.Cursor
	}
	left := mostDescribed
	if req.ResponsePartitionLimit > 0 {
		left = min(left, int(req.ResponsePartitionLimit))
	}
	for _, name := range slices.Compact(names) {
		if cmp.Less(name, from.Topic) {
			continue
		}
		out := kmsg.NewDescribeTopicPartitionsResponseTopic()
		out.Topic, out.AuthorizedOperations = &name, topicOperations
		t := index.byName[name]
		if t == nil {
			out.ErrorCode = kerr.UnknownTopicOrPartition.Code
			resp.Topics = append(resp.Topics, out)
			continue
		}
		out.TopicID, out.IsInternal = t.ID, notInternal(t.Name) != nil
		first := 0
		if name == from.Topic {
			first = int(max(from.Partition, 0))
		}
		for i := first; i < len(t.Partitions); i++ {
			if left == 0 {
				next := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
				next.Topic, next.Partition = name, int32(i)
				resp.NextCursor = &next
				break
			}
			left--
			out.Partitions = append(out.Partitions, describedPartition(int32(i), &t.Partitions[i]))
		}
		if len(out.Partitions) > 0 || resp.NextCursor == nil {
			resp.Topics = append(resp.Topics, out)
		}
		if resp.NextCursor != nil {
			break
		}
	}
}

func describedPartition(index int32, v *replication.Placement) kmsg.DescribeTopicPartitionsResponseTopicPartition {
	p := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
	p.Partition, p.LeaderID, p.LeaderEpoch = index, v.Leader, v.Epoch
	p.Replicas, p.ISR, p.OfflineReplicas = v.Replicas, v.ISR, v.Offline
	// Both may be null in the protocol. Kafka sends lists, and its Java client reads no null.
	p.EligibleLeaderReplicas, p.LastKnownELR = append([]int32{}, v.Eligible...), []int32{}
	if v.Leader < 0 {
		p.ErrorCode = kerr.LeaderNotAvailable.Code
	}
	return p
}
