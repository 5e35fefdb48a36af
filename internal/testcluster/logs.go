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
	taken  map[place]bool
	end    map[partition]int64 // of what is committed
	unread map[partition]error
}

func (l *logs) holds(m *message) bool { return l.has[m.content] }

// lost reports whether the place of a copy has another message, or lies beyond the end of its log.
// Retention and compaction do neither. The caller has seen that the message is nowhere else.
func (l *logs) lost(s *stored) bool {
	end, ok := l.end[s.partition]
	return ok && s.acked.n < l.asked.n && (s.offset >= end || l.taken[s.place])
}

// readLogs reads the partitions of some topics, or of all.
func (c *Cluster) readLogs(ctx context.Context, topics []string) logs {
	l := logs{has: map[content]bool{}, taken: map[place]bool{}, end: map[partition]int64{}, unread: map[partition]error{}}
	c.ledger.mu.Lock()
	l.asked = c.ledger.now()
	for at := range c.ledger.at {
		l.unread[at.partition] = errors.New("no broker that runs has it")
	}
	c.ledger.mu.Unlock()
	all, _ := c.Partitions(ctx) // without an answer, all stay unread
	for _, p := range all {
		if len(topics) > 0 && !slices.Contains(topics, p.Topic) || strings.HasPrefix(p.Topic, "__") {
			continue
		}
		of := partition{p.Topic, int32(p.Partition)}
		if l.unread[of] = errors.New("it has no leader"); p.Leader != "" {
			l.unread[of] = c.readLog(ctx, harness.NodeID(p.Leader), of, &l)
		}
	}
	return l
}

func (c *Cluster) readLog(ctx context.Context, leader harness.NodeID, of partition, l *logs) error {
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
			l.has[c.ledger.contentOf(of.topic, r)], l.taken[place{of, r.Offset}] = true, true
		}
		if next <= from || next >= got.HighWatermark {
			l.end[of] = got.HighWatermark
			return nil
		}
		from = next
	}
}
