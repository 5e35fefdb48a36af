package kafka

import (
	"context"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// findCoordinatorAPI is there to be refused. Without it, librdkafka's consumers wait for the
// coordinator of their group without a word, and its producers do not compress with lz4. From
// version 1 on, clients would also take it for a sign that there are transactions.
func findCoordinatorAPI() api {
	return api{
		key: kmsg.FindCoordinator, min: 0, max: 0,
		schema: schema{fields: []field{str()}, flexible: 3},
		handle: handler(findCoordinator),
	}
}

// findCoordinator says that nobody coordinates a group.
func findCoordinator(_ context.Context, s *Server, req *kmsg.FindCoordinatorRequest, resp *kmsg.FindCoordinatorResponse) {
	s.complaints.complain(slog.LevelWarn, nil, "consumer group refused: groups are not supported, assign partitions to the consumer instead", "group.id", req.CoordinatorKey)
	resp.ErrorCode, resp.NodeID, resp.Port = kerr.UnsupportedVersion.Code, -1, -1
}
