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
	has    map[content]bool
	at     map[place]content
	ends   map[partition]ends
	unread map[partition]error
}

// ends are the offsets after what a leader has committed, and after its log.
type ends struct{ committed, log int64 }

func (l *logs) holds(m *message) bool { return l.has[m.content] }

// lost reports whether the place of a copy has another message, or lies beyond the end of its log.
// Retention and compaction do neither.
func (l *logs) lost(m *message, s *stored) bool {
	end, ok := l.ends[s.partition]
	there, taken := l.at[s.place]
	return s.replaced || ok && s.acked.n < l.asked.n && (s.offset >= end.log || taken && there != m.content)
}

// lacks says why the logs do not hold a copy; "": they do, or retention or compaction has removed
// it, or it is newer than the look at them.
func (l *logs) lacks(m *message, s *stored) string {
	switch {
	case l.lost(m, s):
		return "the brokers have lost it"
	case l.unread[s.partition] != nil:
		return "its partition cannot be read: " + l.unread[s.partition].Error()
	case s.acked.n < l.asked.n && s.offset >= l.ends[s.partition].committed:
		return "its leader has not committed that offset"
	}
	return ""
}

// readLogs reads the partitions of some topics, or of all.
func (c *Cluster) readLogs(ctx context.Context, topics []string) logs {
	l := logs{has: map[content]bool{}, at: map[place]content{}, ends: map[partition]ends{}, unread: map[partition]error{}}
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
		if got.ErrorCode == kerr.OffsetOutOfRange.Code && got.LogStartOffset > from {
			from = got.LogStartOffset
			continue
		}
		if err := kerr.ErrorForCode(got.ErrorCode); err != nil {
			return err
		}
		all, next := c.ledger.records(got.RecordBatches, from)
		for _, r := range all {
			what := c.ledger.contentOf(of.topic, r)
			l.has[what], l.at[place{of, r.Offset}] = true, what
		}
		if next <= from || next >= got.HighWatermark {
			end, err := c.logEnd(ctx, leader, epoch, of)
			if err == nil {
				l.ends[of] = ends{got.HighWatermark, max(end, got.HighWatermark)}
			}
			return err
		}
		from = next
	}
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
