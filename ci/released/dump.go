package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// connect returns a client that learns of a new leader quickly.
func connect(addrs []string, opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{
		kgo.AlwaysRetryEOF(), // a node may stop during the first request of a connection
		kgo.SeedBrokers(addrs...), kgo.RetryTimeout(20 * time.Second), kgo.MetadataMinAge(50 * time.Millisecond),
	}, opts...)...)
}

// part is a partition as clients see it.
type part struct {
	start, end int64
	epoch      kadm.OffsetForLeaderEpoch // where epoch 1 ends
	records    int
	sum        hash.Hash // over all that clients read
}

func newPart(start, end int64) *part { return &part{start: start, end: end, sum: sha256.New()} }

// dump writes all that a client sees of a broker: a line for each topic and each partition. Two
// dumps of the same messages are equal, whatever the version of the broker.
func dump(ctx context.Context, addrs []string) (string, error) {
	cl, err := connect(addrs)
	if err != nil {
		return "", err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return "", err
	}
	delete(topics, txnTopic)
	parts, err := offsets(ctx, admin, topics)
	if err != nil {
		return "", err
	}
	if err := read(ctx, addrs, parts); err != nil {
		return "", err
	}
	var b strings.Builder
	for _, t := range topics.Sorted() {
		fmt.Fprintf(&b, "topic %s id %s partitions %d\n", t.Topic, t.ID, len(t.Partitions))
		for _, n := range t.Partitions.Numbers() {
			p, sum := parts[t.Topic][n], "-"
			if p.records > 0 {
				sum = fmt.Sprintf("%x", p.sum.Sum(nil)[:8])
			}
			fmt.Fprintf(&b, "  %s/%d offsets %d-%d records %d sha %s epoch %d ends %d err 0\n",
				t.Topic, n, p.start, p.end, p.records, sum, p.epoch.LeaderEpoch, p.epoch.EndOffset)
		}
	}
	return b.String(), nil
}

// offsets returns the partitions of all topics, and nothing read of them.
func offsets(ctx context.Context, admin *kadm.Client, topics kadm.TopicDetails) (map[string]map[int32]*part, error) {
	starts, err := admin.ListStartOffsets(ctx, topics.Names()...)
	if err := errors.Join(err, starts.Error()); err != nil {
		return nil, err
	}
	ends, err := admin.ListEndOffsets(ctx, topics.Names()...)
	if err := errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	var ask kadm.OffsetForLeaderEpochRequest
	topics.EachPartition(func(p kadm.PartitionDetail) { ask.Add(p.Topic, p.Partition, 1) })
	epochs, err := admin.OffsetForLeaderEpoch(ctx, ask)
	if err != nil {
		return nil, err
	}
	parts := make(map[string]map[int32]*part)
	topics.EachPartition(func(d kadm.PartitionDetail) {
		start, _ := starts.Lookup(d.Topic, d.Partition)
		end, _ := ends.Lookup(d.Topic, d.Partition)
		epoch := epochs[d.Topic][d.Partition]
		err = errors.Join(err, epoch.Err)
		if parts[d.Topic] == nil {
			parts[d.Topic] = make(map[int32]*part)
		}
		p := newPart(start.Offset, end.Offset)
		p.epoch = epoch
		parts[d.Topic][d.Partition] = p
	})
	return parts, err
}

// read reads every partition to its end.
func read(ctx context.Context, addrs []string, parts map[string]map[int32]*part) error {
	left, from := 0, make(map[string]map[int32]kgo.Offset)
	for topic, all := range parts {
		from[topic] = make(map[int32]kgo.Offset)
		for n, p := range all {
			if p.start < p.end {
				left++
				from[topic][n] = kgo.NewOffset().At(p.start)
			}
		}
	}
	if left == 0 {
		return nil
	}
	cl, err := connect(addrs, kgo.ConsumePartitions(from))
	if err != nil {
		return err
	}
	defer cl.Close()
	for left > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			p := parts[r.Topic][r.Partition]
			if r.Offset >= p.end {
				return
			}
			fmt.Fprintf(p.sum, "%d %d %d %q %q %v %d %d\n",
				r.Offset, r.Timestamp.UnixMilli(), r.LeaderEpoch, r.Key, r.Value, r.Headers, r.ProducerID, r.ProducerEpoch)
			if r.Value == nil {
				fmt.Fprint(p.sum, "null")
			}
			p.records++
			if r.Offset == p.end-1 {
				left--
			}
		})
	}
	return nil
}
