package kafka

import (
	"context"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// findCoordinatorAPI exists only to refuse. Without it, librdkafka's consumers wait silently for
// their coordinator, and its producers do not use lz4. Clients would take version 1 or later to
// mean that there are transactions.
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
