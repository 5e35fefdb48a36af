package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka calls the move of a partition to other replicas a reassignment (KIP-455).

func movePartitionsAPI() api {
	return api{
		key: kmsg.AlterPartitionAssignments, min: 0, max: 0, placer: true,
		schema: schema{fields: []field{bytesN(4), list(str(), list(bytesN(4), plainList(bytesN(4))))}, flexible: 0},
		handle: handler(movePartitions),
	}
}

// movePartitions begins to give partitions other replicas, or takes that back where no list is
// given.
func movePartitions(ctx context.Context, s *Server, req *kmsg.AlterPartitionAssignmentsRequest, resp *kmsg.AlterPartitionAssignmentsResponse) {
	ctx, cancel := withAdminTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	for i := range req.Topics {
		out := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		out.Topic = req.Topics[i].Topic
		for _, asked := range req.Topics[i].Partitions {
			p := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			p.Partition = asked.Partition
			err := refuse(kerr.InvalidReplicaAssignment, "%s-%d: empty list of replicas", out.Topic, asked.Partition)
			if asked.Replicas == nil || len(asked.Replicas) > 0 {
				err = s.placer.MovePartition(ctx, out.Topic, asked.Partition, asked.Replicas)
			}
			p.ErrorCode, p.ErrorMessage = s.codeOf(err)
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
}

func listMovesAPI() api {
	return api{
		key: kmsg.ListPartitionReassignments, min: 0, max: 0,
		schema: schema{fields: []field{bytesN(4), list(str(), plainList(bytesN(4)))}, flexible: 0},
		handle: handler(listMoves),
	}
}

// listMoves returns the moves of the requested partitions, or of all. Modes without moves have
// none.
func listMoves(ctx context.Context, s *Server, req *kmsg.ListPartitionReassignmentsRequest, resp *kmsg.ListPartitionReassignmentsResponse) {
	for _, t := range s.backend.Cluster(ctx).Topics {
		asked := slices.IndexFunc(req.Topics, func(a kmsg.ListPartitionReassignmentsRequestTopic) bool { return a.Topic == t.Name })
		if req.Topics != nil && asked < 0 {
			continue
		}
		out := kmsg.NewListPartitionReassignmentsResponseTopic()
		out.Topic = t.Name
		for i, v := range t.Partitions {
			if len(v.Adding)+len(v.Removing) == 0 || asked >= 0 && !slices.Contains(req.Topics[asked].Partitions, int32(i)) {
				continue
			}
			p := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
			p.Partition, p.Replicas, p.AddingReplicas, p.RemovingReplicas = int32(i), v.Replicas, v.Adding, v.Removing
			out.Partitions = append(out.Partitions, p)
		}
		if len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}
}
