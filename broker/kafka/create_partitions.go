package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

func createPartitionsAPI() api {
	return api{
		key: kmsg.CreatePartitions, min: 0, max: 3,
		schema: schema{fields: []field{list(str(), bytesN(4), list(plainList(bytesN(4)))), bytesN(4), bytesN(1)}, flexible: 2},
		handle: handler(createPartitions),
	}
}

// createPartitions gives topics more partitions, one after the other. Keys that are hashed over
// partitions go elsewhere from then on, as with Kafka.
func createPartitions(ctx context.Context, s *Server, req *kmsg.CreatePartitionsRequest, resp *kmsg.CreatePartitionsResponse) {
	ctx, cancel := withAdminTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	times := map[string]int{}
	for i := range req.Topics {
		times[req.Topics[i].Topic]++
	}
	for i := range req.Topics {
		asked := &req.Topics[i]
		if times[asked.Topic] == 0 {
			continue // answered already
		}
		out := kmsg.NewCreatePartitionsResponseTopic()
		out.Topic = asked.Topic
		var err error
		switch {
		case times[asked.Topic] > 1:
			err = refuse(kerr.InvalidRequest, "topic %q is listed %d times (want once)", asked.Topic, times[asked.Topic])
		case notInternal(asked.Topic) != nil:
			err = notInternal(asked.Topic)
		case len(asked.Assignment) > 0 && s.placer == nil:
			err = refuse(kerr.InvalidReplicaAssignment, "topic %q: clients cannot assign replicas in this mode", asked.Topic)
		case asked.Count < 1 || int(asked.Count) > s.cfg.MaxPartitions:
			err = refuse(kerr.InvalidPartitions, "topic %q: bad number of partitions %d (want 1 to %d)", asked.Topic, asked.Count, s.cfg.MaxPartitions)
		default:
			spec := replication.TopicSpec{Name: asked.Topic, Partitions: asked.Count, Validate: req.ValidateOnly}
			for _, a := range asked.Assignment {
				spec.Replicas = append(spec.Replicas, a.Replicas)
			}
			_, err = s.backend.GrowTopic(ctx, spec)
		}
		times[asked.Topic] = 0
		out.ErrorCode, out.ErrorMessage = s.codeOf(err)
		resp.Topics = append(resp.Topics, out)
	}
}
