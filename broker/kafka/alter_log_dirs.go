package kafka

import (
	"context"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func alterLogDirsAPI() api {
	return api{
		key: kmsg.AlterReplicaLogDirs, min: 0, max: 2,
		schema: schema{fields: []field{list(str(), list(str(), plainList(bytesN(4))))}, flexible: 2},
		handle: handler(alterLogDirs),
	}
}

// alterLogDirs accepts replicas for the directory where they are: a node has only one.
// kafka-reassign-partitions asks for that when it takes a move back. As with Kafka, a replica that
// this node does not have yet is REPLICA_NOT_AVAILABLE.
func alterLogDirs(_ context.Context, s *Server, req *kmsg.AlterReplicaLogDirsRequest, resp *kmsg.AlterReplicaLogDirsResponse) {
	here := s.backend.Node().Dir
	for _, dir := range req.Dirs {
		for _, t := range dir.Topics {
			out := kmsg.NewAlterReplicaLogDirsResponseTopic()
			out.Topic = t.Topic
			for _, index := range t.Partitions {
				p := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				p.Partition = index
				if _, err := s.backend.Partition(t.Topic, uuid.Nil, index); dir.Dir != here {
					p.ErrorCode = kerr.LogDirNotFound.Code
				} else if err != nil {
					p.ErrorCode = kerr.ReplicaNotAvailable.Code
				}
				out.Partitions = append(out.Partitions, p)
			}
			resp.Topics = append(resp.Topics, out)
		}
	}
}
