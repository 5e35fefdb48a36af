package kafka

import (
	"context"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// What a coordinator is asked for.
const (
	forGroup       = 0
	forTransaction = 1
)

func findCoordinatorAPI() api {
	return api{
		key: kmsg.FindCoordinator, min: 0, max: 6,
		schema: schema{fields: []field{str().upTo(3), bytesN(1).from(1), plainList(str()).from(4)}, flexible: 3},
		handle: handler(findCoordinator),
	}
}

// findCoordinator names the coordinator of each key. Before version 4, a request has one.
func findCoordinator(ctx context.Context, s *Server, req *kmsg.FindCoordinatorRequest, resp *kmsg.FindCoordinatorResponse) {
	keys := req.CoordinatorKeys
	if req.Version < 4 {
		keys = []string{req.CoordinatorKey}
	}
	view := s.backend.Cluster(ctx)
	alive := brokers(&view)
	for _, key := range keys {
		out := kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1}
		node, err := s.coordinator(ctx, req, key)
		if i := slices.IndexFunc(alive, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == node }); i >= 0 {
			out.NodeID, out.Host, out.Port = node, alive[i].Host, alive[i].Port
		} else if err == nil {
			err = refuse(kerr.CoordinatorNotAvailable, "the coordinator, node %d, is down", node)
		}
		out.ErrorCode, out.ErrorMessage = s.codeOf(err)
		resp.Coordinators = append(resp.Coordinators, out)
	}
	if req.Version < 4 {
		one := resp.Coordinators[0]
		resp.ErrorCode, resp.ErrorMessage, resp.NodeID, resp.Host, resp.Port = one.ErrorCode, one.ErrorMessage, one.NodeID, one.Host, one.Port
	}
}

// coordinator returns the node that coordinates a key, or -1.
func (s *Server) coordinator(ctx context.Context, req *kmsg.FindCoordinatorRequest, key string) (int32, error) {
	switch {
	case req.CoordinatorType == forTransaction && s.cfg.Transactions == nil:
		return -1, errNoTransactions
	case req.CoordinatorType == forTransaction:
		return s.cfg.Transactions.Find(ctx, key)
	case req.CoordinatorType != forGroup:
		return -1, refuse(kerr.InvalidRequest, "coordinators of type %d are not supported", req.CoordinatorType)
	case s.cfg.Groups == nil:
		s.complaints.complain(slog.LevelWarn, nil, "consumer group refused: groups are not supported, assign partitions to the consumer instead", "group.id", key)
		return -1, refuse(kerr.UnsupportedVersion, "consumer groups are not supported")
	}
	return s.cfg.Groups.Find(ctx, key)
}
