package testcluster

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
)

// logs is what the leaders hold.
type logs struct {
	asked  moment // acknowledgements after it may be missing
	has    map[content][]place
	at     map[place]content
	ends   map[partition]ends
	unread map[partition]error
}

// ends holds a leader's log start offset, high watermark and log end offset.
type ends struct{ start, committed, log int64 }

// readLogs reads the partitions of some topics, or of all.
func (c *Cluster) readLogs(ctx context.Context, topics []string) logs {
	l := logs{has: map[content][]place{}, at: map[place]content{}, ends: map[partition]ends{}, unread: map[partition]error{}}
	c.ledger.mu.Lock()
	l.asked = c.ledger.now()
	for at := range c.ledger.at {
		l.unread[at.partition] = errors.New("no running broker hosts it")
	}
	c.ledger.mu.Unlock()
	all, _ := c.Partitions(ctx) // without an answer, all stay unread
	for _, p := range all {
		if len(topics) > 0 && !slices.Contains(topics, p.Topic) || strings.HasPrefix(p.Topic, "__") {
			continue
		}
		of := partition{p.Topic, int32(p.Partition)}
		if l.unread[of] = errors.New("it has no leader"); p.Leader != "" {
			l.unread[of] = c.readLog(ctx, harness.NodeID(p.Leader), p.epoch, of, &l)
		}
	}
	return l
}

func (c *Cluster) readLog(ctx context.Context, leader harness.NodeID, epoch int32, of partition, l *logs) error {
	for from := int64(0); ; {
		want := kmsg.NewFetchRequestTopicPartition()
		want.Partition, want.FetchOffset, want.PartitionMaxBytes = of.number, from, 16<<20
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.ReplicaID = 11, -1
		req.Topics = []kmsg.FetchRequestTopic{{Topic: of.topic, Partitions: []kmsg.FetchRequestTopicPartition{want}}}
		resp, err := ask[*kmsg.FetchResponse](ctx, c, leader, req)
		if err != nil {
			return err
		}
		got := &resp.Topics[0].Partitions[0]
		if got.ErrorCode == kerr.OffsetOutOfRange.Code {
			start, err := c.logStart(ctx, leader, of)
			if err != nil {
				return err
			}
			if start > from {
				from = start
				continue
			}
		}
		if err := kerr.ErrorForCode(got.ErrorCode); err != nil {
			return err
		}
		all, next := c.ledger.records(got.RecordBatches, from)
		for _, r := range all {
			what := c.ledger.contentOf(of.topic, r)
			l.has[what], l.at[place{of, r.Offset}] = append(l.has[what], place{of, r.Offset}), what
		}
		if next <= from || next >= got.HighWatermark {
			end, err := c.logEnd(ctx, leader, epoch, of)
			if err == nil {
				l.ends[of] = ends{got.LogStartOffset, got.HighWatermark, max(end, got.HighWatermark)}
			}
			return err
		}
		from = next
	}
}

// logStart returns the log start offset, which a failed fetch does not include.
func (c *Cluster) logStart(ctx context.Context, leader harness.NodeID, of partition) (int64, error) {
	const earliest = -2
	want := kmsg.ListOffsetsRequestTopicPartition{Partition: of.number, Timestamp: earliest}
	req := &kmsg.ListOffsetsRequest{Version: 2, ReplicaID: -1}
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: of.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{want}}}
	resp, err := ask[*kmsg.ListOffsetsResponse](ctx, c, leader, req)
	if err != nil {
		return 0, err
	}
	got := &resp.Topics[0].Partitions[0]
	return got.Offset, kerr.ErrorForCode(got.ErrorCode)
}

// logEnd returns the offset after a leader's log. Consumers do not get its uncommitted part.
func (c *Cluster) logEnd(ctx context.Context, leader harness.NodeID, epoch int32, of partition) (int64, error) {
	want := kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: of.number, CurrentLeaderEpoch: -1, LeaderEpoch: epoch}
	req := &kmsg.OffsetForLeaderEpochRequest{Version: 3, ReplicaID: -1}
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: of.topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{want}}}
	resp, err := ask[*kmsg.OffsetForLeaderEpochResponse](ctx, c, leader, req)
	if err != nil {
		return 0, err
	}
	got := &resp.Topics[0].Partitions[0]
	return got.EndOffset, kerr.ErrorForCode(got.ErrorCode)
}
