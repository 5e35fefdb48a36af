package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

// mostMetadata bounds the text that comes with an offset, in bytes: Kafka's default.
const mostMetadata = 4096

// committing is one partition of an OffsetCommit request.
type committing struct {
	position
	offset offset
	answer *int16
}

// commit answers OffsetCommit when the offsets are durable. Like Kafka, it takes any offset, also a
// lower one: that is how a group is reset.
func (c *Coordinator) commit(ctx context.Context, req *kmsg.OffsetCommitRequest) kmsg.Response {
	resp := &kmsg.OffsetCommitResponse{Version: req.Version}
	commits := commitsOf(req, c.topicsOf(ctx, req), resp)
	if len(commits) == 0 {
		return resp
	}
	err := c.do(ctx, req.Group, func(s *shard) error {
		if err := s.mayCommit(req, commits); err != nil {
			return err
		}
		if commits = rejectLargeMetadata(commits); len(commits) == 0 {
			return nil
		}
		if g := s.groups[req.Group]; g != nil {
			for i, o := range commits {
				commits[i].offset.at = g.afterPending(o.position, o.offset.at)
			}
		}
		records, bytes := make([]Record, len(commits)), 0
		for i, o := range commits {
			records[i] = Record{offsetKey(req.Group, o.position), o.offset.value()}
			if bytes += size(records[i : i+1]); bytes > mostWriteBytes {
				return kerr.InvalidCommitOffsetSize
			}
		}
		if err := s.write(records...); err != nil {
			return err
		}
		g := s.group(req.Group)
		for _, o := range commits {
			g.offsets[o.position] = o.offset
		}
		return nil
	})
	for _, o := range commits {
		*o.answer = code(err)
	}
	return resp
}

// rejectLargeMetadata answers the commits whose metadata is too large, and returns the others.
func rejectLargeMetadata(commits []committing) []committing {
	return slices.DeleteFunc(commits, func(o committing) bool {
		if len(o.offset.metadata) > mostMetadata {
			*o.answer = kerr.OffsetMetadataTooLarge.Code
		}
		return *o.answer != 0
	})
}

// topicsOf returns a catalog that is right about the partitions of a request. Making one costs more
// than a commit, so the last one is used while it has them: a topic never loses a partition.
func (c *Coordinator) topicsOf(ctx context.Context, req *kmsg.OffsetCommitRequest) catalog {
	c.mu.Lock()
	topics := c.topics
	c.mu.Unlock()
	stale := slices.ContainsFunc(req.Topics, func(asked kmsg.OffsetCommitRequestTopic) bool {
		t, _ := topics.asked(asked.Topic, asked.TopicID, req.Version >= 10)
		return t == nil || !c.cfg.Exists(t.ID) ||
			slices.ContainsFunc(asked.Partitions, func(p kmsg.OffsetCommitRequestTopicPartition) bool { return int(p.Partition) >= len(t.Partitions) })
	})
	if stale {
		topics = c.cfg.Topics(ctx)
		c.mu.Lock()
		c.topics = topics
		c.mu.Unlock()
	}
	return topics
}

// commitsOf lays out the response, answers the partitions that do not exist, and returns the
// others.
func commitsOf(req *kmsg.OffsetCommitRequest, topics catalog, resp *kmsg.OffsetCommitResponse) (commits []committing) {
	now := time.Now()
	for _, asked := range req.Topics {
		t, unknown := topics.asked(asked.Topic, asked.TopicID, req.Version >= 10)
		answers := make([]kmsg.OffsetCommitResponseTopicPartition, len(asked.Partitions))
		for i, p := range asked.Partitions {
			answers[i].Partition = p.Partition
			switch {
			case t == nil:
				answers[i].ErrorCode = unknown.Code
			case p.Partition < 0 || int(p.Partition) >= len(t.Partitions):
				answers[i].ErrorCode = kerr.UnknownTopicOrPartition.Code
			default:
				o := offset{p.Offset, p.LeaderEpoch, deref(p.Metadata), t.ID, now}
				commits = append(commits, committing{position{t.Name, p.Partition}, o, &answers[i].ErrorCode})
			}
		}
		resp.Topics = append(resp.Topics, kmsg.OffsetCommitResponseTopic{Topic: asked.Topic, TopicID: asked.TopicID, Partitions: answers})
	}
	return commits
}

// asked returns the topic of a request, or nil and the error for it.
func (c catalog) asked(name string, id [16]byte, byID bool) (*replication.Topic, *kerr.Error) {
	if byID {
		return c.withID(id), kerr.UnknownTopicID
	}
	return c.named(name), kerr.UnknownTopicOrPartition
}

// mayCommit fences members that have lost their partitions. Those who assign partitions by hand,
// and operators, commit without a generation. They may while the group has no members.
func (s *shard) mayCommit(req *kmsg.OffsetCommitRequest, commits []committing) error {
	g := s.groups[req.Group]
	switch {
	case req.Generation < 0 && (g == nil || g.empty()):
		return nil
	case g == nil && req.Version >= 9:
		return kerr.GroupIDNotFound
	case g == nil:
		return kerr.IllegalGeneration
	case g.consumers != nil:
		if g.consumers.members[req.MemberID] != nil && req.Version < 9 {
			return kerr.UnsupportedVersion
		}
		return g.consumers.mayCommit(req.MemberID, req.Generation, commits)
	}
	m, err := g.classic.current(req.MemberID, req.InstanceID, req.Generation)
	if err != nil {
		return err
	}
	if g.classic.state == stateCompleting { // it knows the generation, but not yet its partitions
		return kerr.RebalanceInProgress
	}
	m.heard = time.Now()
	return nil
}

// mayCommit fences by the member's epoch. An earlier one will do for partitions that the member has
// had ever since, because nobody else has committed for them (KIP-1251). Its present one does not
// suffice while it gives up partitions: others may have some of that epoch already.
func (c *consumers) mayCommit(id string, epoch int32, commits []committing) error {
	m, err := c.find(id, nil)
	if err != nil {
		return err
	}
	held := epoch > 0 && epoch <= m.Epoch && !slices.ContainsFunc(commits, func(o committing) bool {
		p := partition{o.offset.topic, o.partition}
		return c.owners[p] != m || c.since[p] > epoch
	})
	if !held && (epoch != m.Epoch || epoch < 0 || len(m.Revoking) > 0) {
		return kerr.StaleMemberEpoch
	}
	return nil
}

// inEpoch returns an error unless a member is in that epoch.
func (c *consumers) inEpoch(id string, epoch int32) error {
	m, err := c.find(id, nil)
	if err == nil && (m.Epoch != epoch || epoch < 0) {
		return kerr.StaleMemberEpoch
	}
	return err
}

// deleteOffsets answers OffsetDelete. Offsets of topics that the group reads stay.
func (c *Coordinator) deleteOffsets(ctx context.Context, req *kmsg.OffsetDeleteRequest) kmsg.Response {
	resp := &kmsg.OffsetDeleteResponse{Version: req.Version}
	topics := catalog(c.cfg.Topics(ctx))
	err := named(req.Group)
	if err == nil {
		err = c.do(ctx, req.Group, func(s *shard) error {
			g := s.groups[req.Group]
			switch {
			case g == nil:
				return kerr.GroupIDNotFound
			case !g.empty() && g.classic != nil && g.classic.protocolType != consumerProtocol:
				return kerr.NonEmptyGroup
			}
			resp.Topics = g.deleteOffsets(req.Topics, topics)
			return nil
		})
	}
	if err != nil {
		resp.ErrorCode, resp.Topics = code(err), nil
	}
	return resp
}

func (g *group) deleteOffsets(asked []kmsg.OffsetDeleteRequestTopic, topics catalog) (answers []kmsg.OffsetDeleteResponseTopic) {
	var gone []position
	reads := g.subscriptions()
	for _, a := range asked {
		answer := kmsg.OffsetDeleteResponseTopic{Topic: a.Topic}
		t, read := topics.named(a.Topic), reads(a.Topic)
		for _, p := range a.Partitions {
			var err error
			switch _, has := g.offsets[position{a.Topic, p.Partition}]; {
			case t == nil || p.Partition < 0 || int(p.Partition) >= len(t.Partitions):
				err = kerr.UnknownTopicOrPartition
			case read:
				err = kerr.GroupSubscribedToTopic
			case has || g.unstable(position{a.Topic, p.Partition}, topics):
				gone = append(gone, position{a.Topic, p.Partition})
			}
			answer.Partitions = append(answer.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: code(err)})
		}
		answers = append(answers, answer)
	}
	slices.SortFunc(gone, position.compare)
	g.forget(slices.Compact(gone))
	return answers
}
