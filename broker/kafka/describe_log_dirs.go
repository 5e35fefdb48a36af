package kafka

import (
	"context"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

func describeLogDirsAPI() api {
	return api{
		key: kmsg.DescribeLogDirs, min: 0, max: 5,
		schema: schema{fields: []field{list(str(), plainList(bytesN(4)))}, flexible: 2},
		handle: handler(describeLogDirs),
	}
}

// describeLogDirs returns the sizes of this node's replicas of the requested partitions, or of all.
// A node has one directory. Its size is reported as -1, unknown.
func describeLogDirs(ctx context.Context, s *Server, req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
	view, node := s.backend.Cluster(ctx), s.backend.Node()
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir = node.Dir
	if node.DirFailed {
		dir.ErrorCode = kerr.KafkaStorageError.Code
	}
	for i := range view.Topics {
		t := &view.Topics[i]
		asked := slices.IndexFunc(req.Topics, func(a kmsg.DescribeLogDirsRequestTopic) bool { return a.Topic == t.Name })
		if req.Topics != nil && asked < 0 {
			continue
		}
		out := kmsg.NewDescribeLogDirsResponseDirTopic()
		out.Topic = t.Name
		for index := range int32(len(t.Partitions)) {
			if ctx.Err() != nil {
				return
			}
			if asked >= 0 && !slices.Contains(req.Topics[asked].Partitions, index) {
				continue
			}
			if p, here := s.sized(t, index); here {
				out.Partitions = append(out.Partitions, p)
			}
		}
		if len(out.Partitions) > 0 {
			dir.Topics = append(dir.Topics, out)
		}
	}
	resp.Dirs = append(resp.Dirs, dir)
}

// sized describes this node's replica of a partition, if it has one.
func (s *Server) sized(t *replication.Topic, index int32) (out kmsg.DescribeLogDirsResponseDirTopicPartition, here bool) {
	out.Partition = index
	name := t.Name
	if t.ID != uuid.Nil {
		name = "" // it may have been deleted and created again
	}
	replica, err := s.backend.Partition(name, t.ID, index)
	if err != nil {
		return out, false
	}
	out.Size, out.OffsetLag, err = replica.Size()
	return out, err == nil
}
