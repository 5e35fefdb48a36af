package kafka

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

func createTopicsAPI() api {
	return api{
		key: kmsg.CreateTopics, min: 0, max: 7,
		schema: schema{
			fields: []field{
				list(str(), bytesN(4), bytesN(2), list(bytesN(4), plainList(bytesN(4))), list(str(), str())),
				bytesN(4), bytesN(1).from(1),
			},
			flexible: 5,
		},
		handle: handler(createTopics),
	}
}

// maxAdminTimeout bounds what creates or deletes.
const maxAdminTimeout = 5 * time.Minute

// createTopics creates topics one after the other. Where all partitions of a group have the same
// replicas, the replication factor is checked for sense and otherwise ignored.
func createTopics(ctx context.Context, s *Server, req *kmsg.CreateTopicsRequest, resp *kmsg.CreateTopicsResponse) {
	ctx, cancel := withAdminTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	times := map[string]int{}
	for i := range req.Topics {
		times[req.Topics[i].Topic]++
	}
	cluster := s.backend.Cluster(ctx)
	index := indexTopics(cluster.Topics)
	for i := range req.Topics {
		asked := &req.Topics[i]
		if times[asked.Topic] == 0 {
			continue // answered already
		}
		out := kmsg.NewCreateTopicsResponseTopic()
		out.Topic = asked.Topic
		out.NumPartitions, out.ReplicationFactor = -1, -1
		out.Configs = []kmsg.CreateTopicsResponseTopicConfig{} // null says that the client may not see them
		var view replication.Topic
		spec, err := s.spec(asked, len(cluster.Nodes))
		switch {
		case times[asked.Topic] > 1:
			err = refuse(kerr.InvalidRequest, "topic %q is listed %d times (want once)", asked.Topic, times[asked.Topic])
		case err != nil && index.byName[asked.Topic] != nil:
			err = exists(asked.Topic) // that comes first with Kafka
		case err == nil:
			spec.Validate = req.ValidateOnly
			view, err = s.create(ctx, spec)
		}
		times[asked.Topic] = 0
		if err == nil {
			out.TopicID, out.NumPartitions, out.Configs = view.ID, int32(len(view.Partitions)), s.createdConfigs(&view)
			if len(view.Partitions) > 0 {
				out.ReplicationFactor = int16(len(view.Partitions[0].Replicas))
			}
		}
		out.ErrorCode, out.ErrorMessage = s.codeOf(err)
		resp.Topics = append(resp.Topics, out)
	}
}

// createdConfigs are all settings of a new topic, as DescribeConfigs has them.
func (s *Server) createdConfigs(t *replication.Topic) []kmsg.CreateTopicsResponseTopicConfig {
	out := []kmsg.CreateTopicsResponseTopicConfig{}
	for _, v := range s.topicSettings(t) {
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		c.Name, c.Value, c.Source = v.name, &v.value, int8(v.source)
		out = append(out, c)
	}
	return out
}

func (s *Server) create(ctx context.Context, spec replication.TopicSpec) (replication.Topic, error) {
	view, created, err := s.backend.CreateTopic(ctx, spec)
	if err == nil && !created {
		err = exists(spec.Name)
	}
	return view, err
}

func exists(topic string) error {
	return refuse(kerr.TopicAlreadyExists, "topic %q already exists", topic)
}

// spec checks what a client asks for, in Kafka's order: the name, the settings, the partitions.
func (s *Server) spec(t *kmsg.CreateTopicsRequestTopic, brokers int) (replication.TopicSpec, error) {
	spec := replication.TopicSpec{Name: t.Topic, Partitions: max(t.NumPartitions, 0), Factor: int(max(t.ReplicationFactor, 0))}
	if err := cmp.Or(validTopic(t.Topic), notInternal(t.Topic)); err != nil {
		return spec, err
	}
	set := make(map[string]*string)
	for _, c := range t.Configs {
		if c.Value == nil {
			return spec, refuse(kerr.InvalidConfig, "topic %q: %s has no value", t.Topic, c.Name)
		}
		set[c.Name] = c.Value
	}
	err := s.admit(t.Topic, set)
	if err == nil {
		err = s.validPartitions(t, brokers)
	}
	if err == nil {
		spec.Replicas, err = assigned(t)
	}
	for name, value := range set {
		if spec.Configs == nil {
			spec.Configs = make(map[string]string)
		}
		spec.Configs[name] = *value
	}
	return spec, err
}

// assigned returns the replicas that a client chose for each partition, nil when it chose none.
func assigned(t *kmsg.CreateTopicsRequestTopic) ([][]int32, error) {
	if len(t.ReplicaAssignment) == 0 {
		return nil, nil
	}
	all := make([][]int32, len(t.ReplicaAssignment))
	for _, a := range t.ReplicaAssignment {
		if a.Partition < 0 || int(a.Partition) >= len(all) || all[a.Partition] != nil || len(a.Replicas) != len(t.ReplicaAssignment[0].Replicas) {
			return nil, refuse(kerr.InvalidReplicaAssignment, "topic %q: bad replica assignment (want partitions from 0 without gaps, with equally many replicas)", t.Topic)
		}
		all[a.Partition] = a.Replicas
	}
	return all, nil
}

func (s *Server) validPartitions(t *kmsg.CreateTopicsRequestTopic, brokers int) error {
	switch {
	case len(t.ReplicaAssignment) > 0 && s.placer == nil:
		return refuse(kerr.InvalidReplicaAssignment, "topic %q: clients cannot assign replicas in this mode", t.Topic)
	case len(t.ReplicaAssignment) > s.cfg.MaxPartitions:
		return refuse(kerr.InvalidPartitions, "topic %q: %d partitions (want at most %d)", t.Topic, len(t.ReplicaAssignment), s.cfg.MaxPartitions)
	case len(t.ReplicaAssignment) > 0 && (t.NumPartitions != -1 || t.ReplicationFactor != -1):
		return refuse(kerr.InvalidRequest, "topic %q: replicas are assigned; leave out the number of partitions and the replication factor", t.Topic)
	case len(t.ReplicaAssignment) > 0:
	case t.NumPartitions < -1 || t.NumPartitions == 0 || int(t.NumPartitions) > s.cfg.MaxPartitions:
		return refuse(kerr.InvalidPartitions, "topic %q: bad number of partitions %d (want 1 to %d, or -1 for the default)", t.Topic, t.NumPartitions, s.cfg.MaxPartitions)
	case t.ReplicationFactor < -1 || t.ReplicationFactor == 0 || int(t.ReplicationFactor) > brokers:
		return refuse(kerr.InvalidReplicationFactor, "topic %q: bad replication factor %d (want 1 to %d, the number of brokers, or -1 for the default)", t.Topic, t.ReplicationFactor, brokers)
	}
	return nil
}

func withAdminTimeout(ctx context.Context, ms int32) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, min(time.Duration(max(ms, 0))*time.Millisecond, maxAdminTimeout))
}
