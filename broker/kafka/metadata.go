package kafka

import (
	"context"
	"net"
	"slices"
	"strconv"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

func metadataAPI() api {
	return api{
		key: kmsg.Metadata, min: 0, max: 12,
		schema: schema{
			fields: []field{
				list(bytesN(16).from(10), str()),
				bytesN(1).from(4), bytesN(1).from(8).upTo(10), bytesN(1).from(8),
			},
			flexible: 9,
		},
		handle: handler(metadata),
	}
}

// metadata describes the brokers and each requested topic once, as Kafka does: a topic of thousands
// of partitions takes half a megabyte. An unknown topic is created if client and configuration
// allow it. Before version 4 every client allows it.
func metadata(ctx context.Context, s *Server, req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	view := s.backend.Cluster(ctx)
	resp.ControllerID = view.Controller
	resp.ClusterID = kmsg.StringPtr(s.backend.Node().Cluster)
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = clusterOperations
	}
	resp.Brokers = brokers(&view)
	resp.Topics = s.topicsAsked(ctx, req, view.Topics)
	for i := range resp.Topics {
		if req.IncludeTopicAuthorizedOperations {
			resp.Topics[i].AuthorizedOperations = topicOperations
		}
	}
}

// brokers returns the nodes that are not fenced, as Kafka's answers do. If all are, this node knows
// too little, and returns all.
func brokers(c *replication.Cluster) (out []kmsg.MetadataResponseBroker) {
	alive := slices.DeleteFunc(slices.Clone(c.Nodes), func(m replication.Member) bool { return slices.Contains(c.Fenced, m.ID) })
	if len(alive) == 0 {
		alive = c.Nodes
	}
	for _, m := range alive {
		host, port, _ := net.SplitHostPort(m.Kafka) // the backend has checked it
		number, _ := strconv.Atoi(port)
		b := kmsg.MetadataResponseBroker{NodeID: m.ID, Host: host, Port: int32(number)}
		if m.Rack != "" {
			b.Rack = &m.Rack
		}
		out = append(out, b)
	}
	return out
}

// topicsAsked answers for the topics of the request.
func (s *Server) topicsAsked(ctx context.Context, req *kmsg.MetadataRequest, topics []replication.Topic) (out []kmsg.MetadataResponseTopic) {
	if req.Topics == nil || (req.Version == 0 && len(req.Topics) == 0) {
		for i := range topics {
			out = append(out, topicMetadata(&topics[i]))
		}
		return out
	}
	index := indexTopics(topics)
	create := s.cfg.AutoCreateTopics && (req.Version < 4 || req.AllowAutoTopicCreation)
	named, byID := map[string]bool{}, map[[16]byte]bool{}
	for i := range req.Topics {
		asked := &req.Topics[i]
		again := false
		if asked.TopicID == uuid.Nil && asked.Topic != nil {
			again, named[*asked.Topic] = named[*asked.Topic], true
		} else {
			again, byID[asked.TopicID] = byID[asked.TopicID], true
		}
		if !again {
			out = append(out, s.topicAsked(ctx, req.Version, asked, index, create))
		}
	}
	return out
}

// topicAsked answers for one topic of the request. It goes by the id if there is one: Java's client
// sends an empty name beside it, others send null.
func (s *Server) topicAsked(ctx context.Context, version int16, asked *kmsg.MetadataRequestTopic, index topicIndex, create bool) kmsg.MetadataResponseTopic {
	if asked.TopicID != uuid.Nil || asked.Topic == nil {
		if t := index.byID[asked.TopicID]; t != nil && version >= 12 {
			return topicMetadata(t)
		}
		out := kmsg.NewMetadataResponseTopic()
		out.TopicID = asked.TopicID
		out.ErrorCode = kerr.UnknownTopicID.Code
		if version < 12 { // the name must not be null, in the answer either
			out.Topic = new(string)
			out.ErrorCode = kerr.InvalidRequest.Code
		}
		return out
	}
	name := *asked.Topic
	if t := index.byName[name]; t != nil {
		return topicMetadata(t)
	}
	err := validTopic(name)
	if err == nil && create && notInternal(name) == nil {
		// Kafka creates the topic in the background, so this response still reports it as unknown
		// (DefaultAutoTopicCreationManager).
		_, _, err = s.backend.CreateTopic(ctx, replication.TopicSpec{Name: name})
	}
	if err == nil {
		err = refuse(kerr.UnknownTopicOrPartition, "unknown topic %q", name)
	}
	out := kmsg.NewMetadataResponseTopic()
	out.Topic = &name
	out.ErrorCode = s.code(err)
	return out
}

// topicIndex finds the topics of one snapshot.
type topicIndex struct {
	byName map[string]*replication.Topic
	byID   map[[16]byte]*replication.Topic
}

func indexTopics(topics []replication.Topic) topicIndex {
	x := topicIndex{byName: map[string]*replication.Topic{}, byID: map[[16]byte]*replication.Topic{}}
	for i := range topics {
		t := &topics[i]
		x.byName[t.Name] = t
		if t.ID != uuid.Nil {
			x.byID[t.ID] = t
		}
	}
	return x
}

func topicMetadata(t *replication.Topic) kmsg.MetadataResponseTopic {
	out := kmsg.NewMetadataResponseTopic()
	out.Topic = kmsg.StringPtr(t.Name)
	out.TopicID, out.IsInternal = t.ID, notInternal(t.Name) != nil
	for i := range t.Partitions {
		p := &t.Partitions[i]
		mp := kmsg.NewMetadataResponseTopicPartition()
		mp.Partition, mp.Leader, mp.LeaderEpoch = int32(i), p.Leader, p.Epoch
		mp.Replicas, mp.ISR, mp.OfflineReplicas = p.Replicas, p.ISR, p.Offline
		if p.Leader < 0 {
			mp.ErrorCode = kerr.LeaderNotAvailable.Code
		}
		out.Partitions = append(out.Partitions, mp)
	}
	return out
}

// maxTopicName is Kafka's bound: a name has to fit into a directory's.
const maxTopicName = 249

// validTopic holds the rule of org.apache.kafka.common.internals.Topic.
func validTopic(name string) error {
	switch {
	case name == "":
		return refuse(kerr.InvalidTopicException, "empty topic name")
	case name == "." || name == "..":
		return refuse(kerr.InvalidTopicException, "bad topic name %q", name)
	case len(name) > maxTopicName:
		return refuse(kerr.InvalidTopicException, "topic name of %d characters (want at most %d)", len(name), maxTopicName)
	}
	for _, c := range []byte(name) {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '.', c == '_', c == '-':
		default:
			return refuse(kerr.InvalidTopicException, "bad topic name %q (want only a-z A-Z 0-9 . _ -)", name)
		}
	}
	return nil
}
