package coordinator

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetch answers OffsetFetch. Before version 8, a request is about one group.
func (c *Coordinator) fetch(ctx context.Context, req *kmsg.OffsetFetchRequest) kmsg.Response {
	resp := &kmsg.OffsetFetchResponse{Version: req.Version}
	if req.Version >= 8 {
		seen := make(map[string]bool) // a short request must not multiply a long answer
		for _, g := range req.Groups {
			if !seen[g.Group] {
				seen[g.Group] = true
				resp.Groups = append(resp.Groups, c.fetchGroup(ctx, g, req.Version >= 10))
			}
		}
		return resp
	}
	asked := kmsg.OffsetFetchRequestGroup{Group: req.Group, MemberEpoch: -1}
	if req.Topics != nil || req.Version < 2 {
		asked.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, len(req.Topics))
		for i, t := range req.Topics {
			asked.Topics[i] = kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions}
		}
	}
	g := c.fetchGroup(ctx, asked, false)
	if resp.ErrorCode = g.ErrorCode; g.ErrorCode != 0 && req.Version < 2 { // it has only errors of partitions
		for _, t := range asked.Topics {
			g.Topics = append(g.Topics, withoutOffsets(t, g.ErrorCode))
		}
	}
	for _, t := range g.Topics {
		answer := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			answer.Partitions = append(answer.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, answer)
	}
	return resp
}

// fetchGroup answers for one group. Without topics, it returns all offsets. An error is never
// answered as "no offset": the member would start at the beginning or the end.
func (c *Coordinator) fetchGroup(ctx context.Context, asked kmsg.OffsetFetchRequestGroup, byID bool) kmsg.OffsetFetchResponseGroup {
	out := kmsg.OffsetFetchResponseGroup{Group: asked.Group}
	s, err := c.shardOf(ctx, asked.Group)
	if err == nil {
		err = s.log.Confirm(ctx)
	}
	if err == nil {
		topics := catalog(c.cfg.Topics(ctx))
		err = s.do(ctx, func() error {
			g := s.groups[asked.Group]
			if g == nil {
				g = &group{}
			}
			if g.consumers != nil && asked.MemberID != nil {
				if err := g.consumers.inEpoch(*asked.MemberID, asked.MemberEpoch); err != nil {
					return err
				}
			}
			if asked.Topics == nil {
				asked.Topics = g.everything(topics)
			}
			for _, t := range asked.Topics {
				out.Topics = append(out.Topics, g.fetch(t, topics, byID))
			}
			return nil
		})
	}
	if err != nil {
		out.ErrorCode, out.Topics = code(err), nil
	}
	return out
}

// everything returns a question for all offsets of the group.
func (g *group) everything(topics catalog) (all []kmsg.OffsetFetchRequestGroupTopic) {
	for _, p := range g.positions() {
		o, ok := g.committed(p, topics)
		if !ok {
			continue
		}
		if len(all) == 0 || all[len(all)-1].Topic != p.topic {
			all = append(all, kmsg.OffsetFetchRequestGroupTopic{Topic: p.topic, TopicID: o.topic})
		}
		last := &all[len(all)-1]
		last.Partitions = append(last.Partitions, p.partition)
	}
	return all
}

func (g *group) fetch(asked kmsg.OffsetFetchRequestGroupTopic, topics catalog, byID bool) kmsg.OffsetFetchResponseGroupTopic {
	t, unknown := topics.asked(asked.Topic, asked.TopicID, byID)
	if t == nil && byID {
		return withoutOffsets(asked, unknown.Code)
	}
	out := withoutOffsets(asked, 0)
	for i := 0; t != nil && i < len(out.Partitions); i++ {
		p := &out.Partitions[i]
		if o, ok := g.committed(position{t.Name, p.Partition}, catalog{*t}); ok {
			p.Offset, p.LeaderEpoch, p.Metadata = o.offset, o.leaderEpoch, &o.metadata
		}
	}
	return out
}

func withoutOffsets(asked kmsg.OffsetFetchRequestGroupTopic, code int16) kmsg.OffsetFetchResponseGroupTopic {
	out := kmsg.OffsetFetchResponseGroupTopic{Topic: asked.Topic, TopicID: asked.TopicID}
	for _, p := range slices.Compact(slices.Sorted(slices.Values(asked.Partitions))) {
		out.Partitions = append(out.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{Partition: p, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: code})
	}
	return out
}
