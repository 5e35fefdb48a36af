package kafka

import (
	"cmp"
	"context"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func deleteRecordsAPI() api {
	return api{
		key: kmsg.DeleteRecords, min: 0, max: 2,
		schema: schema{fields: []field{list(str(), list(bytesN(4), bytesN(8))), bytesN(4)}, flexible: 2},
		handle: handler(deleteRecords),
	}
}

// deleteRecords removes records from the start of partitions, one after the other. It stops when
// ctx ends: a request may name a hundred thousand partitions.
func deleteRecords(ctx context.Context, s *Server, req *kmsg.DeleteRecordsRequest, resp *kmsg.DeleteRecordsResponse) {
	ctx, cancel := withAdminTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	for i := range req.Topics {
		asked := &req.Topics[i]
		t := kmsg.NewDeleteRecordsResponseTopic()
		t.Topic = asked.Topic
		for _, p := range asked.Partitions {
			out := kmsg.NewDeleteRecordsResponseTopicPartition()
			out.Partition, out.LowWatermark = p.Partition, -1
			part, err := s.backend.Partition(asked.Topic, uuid.Nil, p.Partition)
			if err = cmp.Or(err, notInternal(asked.Topic)); err == nil {
				out.LowWatermark, err = part.Remove(ctx, p.Offset)
			}
			out.ErrorCode = s.code(err)
			t.Partitions = append(t.Partitions, out)
		}
		resp.Topics = append(resp.Topics, t)
	}
}
