package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func electLeadersAPI() api {
	return api{
		key: kmsg.ElectLeaders, min: 0, max: 2, placer: true,
		schema: schema{fields: []field{bytesN(1).from(1), list(str(), plainList(bytesN(4))), bytesN(4)}, flexible: 2},
		handle: handler(electLeaders),
	}
}

// electLeaders makes the preferred replicas of partitions their leaders. With type 1, it makes any
// replica that is up the leader, if there is none. Without a list of partitions, it does so for
// all, and the answer leaves out those that need no election.
func electLeaders(ctx context.Context, s *Server, req *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse) {
	ctx, cancel := withAdminTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	topics, all := req.Topics, req.Topics == nil
	if all {
		for _, t := range s.backend.Cluster(ctx).Topics {
			asked := kmsg.NewElectLeadersRequestTopic()
			asked.Topic = t.Name
			for i := range t.Partitions {
				asked.Partitions = append(asked.Partitions, int32(i))
			}
			topics = append(topics, asked)
		}
	}
	for i := range topics {
		out := kmsg.NewElectLeadersResponseTopic()
		out.Topic = topics[i].Topic
		for _, index := range topics[i].Partitions {
			err := s.placer.ElectLeader(ctx, topics[i].Topic, index, req.ElectionType == 1)
			if all && errors.Is(err, kerr.ElectionNotNeeded) {
				continue
			}
			p := kmsg.NewElectLeadersResponseTopicPartition()
			p.Partition = index
			p.ErrorCode, p.ErrorMessage = s.codeOf(err)
			out.Partitions = append(out.Partitions, p)
		}
		if len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}
}
