package kafkaclient

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/histories"
)

// list asks for the offset of a time, or for the first or the last one (op.Stamp). The answer's
// timestamp is in op.Value; both are Unset when no record is of that time or later.
//
// The protocol names the topic, and not its id. So the answer counts only when no later life of the
// topic had begun by the time it came, and no earlier one has come back.
func (c *Client) list(ctx context.Context, op histories.Op) (histories.Op, error) {
	f, err := c.whom(ctx, op)
	if err != nil {
		return op, err
	}
	op.Node = string(NodeName(f.broker))
	if op.Offset, op.Value, err = c.listOf(ctx, f, op.Stamp); err != nil {
		return op, err
	}
	if !c.cfg.Topics.latest(op.Part) {
		return op, notApplied("topic %s was recreated during the request, so the response may refer to either incarnation",
			f.at[0].name)
	}
	return op, c.sameLife(ctx, f)
}

// sameLife asks a broker whether it still knows a topic that was made again by its latest id. The
// deletion of the earlier life may have been lost with the leader that wrote it.
func (c *Client) sameLife(ctx context.Context, f fetch) error {
	r := f.at[0]
	if !c.cfg.Topics.remade(f.part) {
		return nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.Topics = metadataVersion, []kmsg.MetadataRequestTopic{{Topic: &r.name}}
	got, err := c.ask(ctx, f.addr, req, 0)
	if err != nil {
		return notApplied("asking n%d for topic %s: %w", f.broker, r.name, err)
	}
	if t := got.(*kmsg.MetadataResponse).Topics; len(t) != 1 || t[0].TopicID != r.topic {
		c.outdated(f.part)
		return notApplied("n%d has a different incarnation of topic %s", f.broker, r.name)
	}
	return nil
}

// listOf asks a broker for the offset of a time, and its timestamp.
func (c *Client) listOf(ctx context.Context, f fetch, at int64) (offset, stamp int64, err error) {
	r := f.at[0]
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.Timestamp = r.index, f.epoch, at
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = listVersion, f.replica
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: r.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	got, err := c.ask(ctx, f.addr, req, 0)
	if err == nil {
		offset, stamp, err = listed(got.(*kmsg.ListOffsetsResponse), r.index)
	}
	if movedOn(err) {
		c.outdated(f.part)
	}
	if err != nil {
		return histories.Unset, histories.Unset, notApplied("asking n%d for an offset of partition %d: %w", f.broker, f.part, err)
	}
	return offset, stamp, nil
}

func listed(resp *kmsg.ListOffsetsResponse, index int32) (offset, stamp int64, err error) {
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].Partition != index {
		return histories.Unset, histories.Unset, errNotAsked
	}
	p := &resp.Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		return histories.Unset, histories.Unset, codeError(p.ErrorCode, nil)
	}
	return p.Offset, p.Timestamp, nil
}

// trim deletes the records before op.From. The protocol names the topic, and not its id, so the
// topic must be one that is never created again.
func (c *Client) trim(ctx context.Context, op histories.Op) (histories.Op, error) {
	r, err := c.leader(ctx, op.Part)
	if err != nil {
		return op, err
	}
	op.Node = string(NodeName(r.leader))
	got, err := c.ask(ctx, r.addr, &kmsg.DeleteRecordsRequest{
		Version: trimVersion, TimeoutMillis: int32(c.step().Milliseconds()),
		Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: r.name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: r.index, Offset: op.From}}}},
	}, c.step())
	if err != nil {
		return op, err
	}
	t := got.(*kmsg.DeleteRecordsResponse).Topics
	if len(t) != 1 || len(t[0].Partitions) != 1 {
		return op, errNotAsked
	}
	op.Start, err = t[0].Partitions[0].LowWatermark, c.cfg.Dialect.classify(t[0].Partitions[0].ErrorCode, nil, -1)
	if movedOn(err) {
		c.outdated(op.Part)
	}
	if errors.Is(err, kerr.OffsetOutOfRange) {
		err = notApplied("%w", err)
	}
	return op, err
}
