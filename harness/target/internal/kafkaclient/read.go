package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Limits and replica ids for the three kinds of read. A poll is a single consumer fetch. A final
// read consumes a partition up to its high watermark after the faults are healed. A scan reads one
// replica up to its log end offset.
const (
	pollWait        = 100 * time.Millisecond // how long a broker may wait for records before it returns an empty response
	pollBytes       = 256 << 10
	readBytes       = 4 << 20 // size limit of each fetch in a final read or scan
	maxReadMessages = 100_000 // soft limit per final read or scan, which must fit in one history line

	consumerReplicaID    = -1
	debuggingReplicaID   = -2 // reads any replica up to its log end offset; see broker/kafka.Scanner
	futureLocalReplicaID = -3 // see Dialect.CommittedScans
)

// chooseExtraPartition returns a second partition to include in a poll, or nil. Real consumers
// fetch many partitions at once, and a broker must not mix up their records. To test this, every
// other poll refetches the first batch of the previous poll, if that poll read another partition of
// the same topic from the same broker.
func (c *Client) chooseExtraPartition(f fetchParams) *fetchParams {
	last := c.lastPoll
	c.lastPoll = f
	if !c.cfg.Dialect.InOrder || c.cfg.Rewritten || last.broker != f.broker {
		return nil
	}
	if len(last.routes) != 1 || len(f.routes) != 1 || last.routes[0].topicID != f.routes[0].topicID ||
		last.routes[0].index == f.routes[0].index {
		return nil
	}
	if c.pollCount++; c.pollCount%2 == 0 {
		return nil
	}
	last.maxBytes = 1
	return new(last)
}

// poll fetches once, starting at op.From.
func (c *Client) poll(ctx context.Context, op histories.Op) (histories.Op, error) {
	f, err := c.selectReplica(ctx, op)
	if err != nil {
		return op, err
	}
	f.maxWait, f.maxBytes = pollWait, pollBytes
	if op.Bytes > 0 {
		f.maxBytes = int32(min(op.Bytes, readBytes))
	}
	if c.cfg.Options.Variety.On {
		c.chooseFetchFeatures(&f)
	} else if op.Member == nil {
		f.extra = c.chooseExtraPartition(f)
	}
	got, err := c.fetchOrResetToLogStart(ctx, &f, &op)
	// A group member must make progress. Like Kafka's consumer, it falls back to the leader if the
	// offset is out of range on a follower.
	if r := f.routes[0]; op.Member != nil && errors.Is(err, kerr.OffsetOutOfRange) && r.leader >= 0 && r.leader != f.broker {
		f.broker, f.addr, f.leaderEpoch = r.leader, r.addr, r.leaderEpoch
		got, err = c.fetchOrResetToLogStart(ctx, &f, &op)
	}
	op.Node, op.Msgs = string(NodeName(f.broker)), nil
	if err == nil {
		got.addTo(&op)
	}
	return op, err
}

// fetchOrResetToLogStart is like fetch, but if the records at f.offset have been deleted, it
// continues at the log start offset and records that offset in op.Start.
func (c *Client) fetchOrResetToLogStart(ctx context.Context, f *fetchParams, op *histories.Op) (fetchResult, error) {
	got, err := c.fetch(ctx, *f)
	if !errors.Is(err, kerr.OffsetOutOfRange) {
		return got, err
	}
	start, _, listErr := c.listOffset(ctx, *f, histories.Earliest)
	isFollower := errors.Is(listErr, kerr.NotLeaderForPartition)
	if isFollower { // a follower serves ListOffsets only for debuggingReplicaID
		scan := *f
		scan.replicaID = debuggingReplicaID
		start, _, listErr = c.listOffset(ctx, scan, histories.Earliest)
	}
	switch {
	case listErr == nil && start <= f.offset && c.isInRangeWithoutEpoch(ctx, f):
		return fetchResult{}, fmt.Errorf("%w (the broker does not know the epoch of the previous message)", err)
	case listErr == nil && start <= f.offset:
		err = fmt.Errorf("%w (past the end of the log, which begins at %d)", err, start)
		return fetchResult{}, harness.WithCode(err, histories.CodePastEnd)
	case listErr != nil || isFollower:
		return fetchResult{}, err
	}
	f.offset, op.Start = start, start
	return c.fetch(ctx, *f)
}

// isInRangeWithoutEpoch reports whether an out-of-range fetch is no longer out of range when the
// last fetched epoch is omitted. A deposed leader returns OFFSET_OUT_OF_RANGE both for a newer
// epoch and for an offset beyond its log end offset.
func (c *Client) isInRangeWithoutEpoch(ctx context.Context, f *fetchParams) bool {
	pos := fetchPosition{f.part, f.offset}
	lastFetchedEpoch, hasEpoch := c.lastFetchedEpochs[pos]
	if !hasEpoch {
		return false
	}
	delete(c.lastFetchedEpochs, pos)
	_, err := c.fetch(ctx, *f)
	c.lastFetchedEpochs[pos] = lastFetchedEpoch
	return !errors.Is(err, kerr.OffsetOutOfRange)
}

// selectReplica chooses the broker for a read. It uses op.Node if that is set, a follower for polls
// with Options.ReadFollower, and otherwise the leader.
func (c *Client) selectReplica(ctx context.Context, op histories.Op) (fetchParams, error) {
	f := fetchParams{
		replicaID:     consumerReplicaID,
		part:          op.Part,
		offset:        max(op.From, 0),
		leaderEpoch:   -1,
		readCommitted: op.ReadCommitted,
	}
	if op.F == histories.Scan {
		f.replicaID = debuggingReplicaID
	}
	if op.Node != "" || op.F == histories.Scan {
		id, err := BrokerID(op.Node)
		if err != nil {
			return f, err
		}
		if f.routes, err = c.routesByTopicID(ctx, op.Part); err == nil {
			f.broker, f.addr = id, c.namedBrokerAddr(ctx, id)
		}
		return f, err
	}
	r, err := c.findRoute(ctx, op.Part)
	if err != nil {
		return f, err
	}
	f.routes = []route{r}
	if c.cfg.Options.ReadFollower && op.F == histories.Poll {
		followers := slices.DeleteFunc(slices.Clone(r.replicas), func(id int32) bool { return id == r.leader })
		if len(followers) > 0 {
			c.roundRobin++
			f.broker = followers[c.roundRobin%len(followers)]
			f.addr = c.addrs[f.broker]
			return f, nil
		}
	}
	if r.leader < 0 {
		c.markMetadataStale(op.Part)
		return f, notApplied("partition %d has no leader", op.Part)
	}
	f.broker, f.addr, f.leaderEpoch = r.leader, r.addr, r.leaderEpoch
	return f, nil
}

// readToEnd reads from op.From to the high watermark or, for a scan, to the replica's log end
// offset. If a fetch after the first one fails or times out, or maxReadMessages is reached, the op
// still succeeds. It then holds the prefix that was read, and op.HW shows that more records remain.
func (c *Client) readToEnd(ctx context.Context, op histories.Op) (histories.Op, error) {
	f, err := c.selectReplica(ctx, op)
	if err != nil {
		return op, err
	}
	f.maxBytes = readBytes
	op.Node, op.Msgs = string(NodeName(f.broker)), nil
	logEnd, err := c.scanEndOffset(ctx, f)
	if err != nil {
		return op, err
	}
	for first := true; ; first = false {
		start := op.Start
		got, err := c.fetchOrResetToLogStart(ctx, &f, &op)
		if op.Start != start {
			op.Msgs, op.Excerpts = nil, nil // the records read so far have since been deleted
		}
		if err != nil && first {
			return op, err
		}
		if err != nil {
			return op, nil
		}
		got.addTo(&op)
		op.HW = max(op.HW, logEnd)
		if got.nextOffset >= got.highWatermark || got.nextOffset == f.offset || len(op.Msgs) >= maxReadMessages {
			return op, nil
		}
		f.offset = got.nextOffset
	}
}

// scanEndOffset returns the offset that a scan must reach, or 0 if the fetch responses report it.
// With Dialect.CommittedScans they report only the high watermark, which lags behind a follower's
// log end offset.
func (c *Client) scanEndOffset(ctx context.Context, f fetchParams) (end int64, err error) {
	if f.replicaID == debuggingReplicaID && c.cfg.Dialect.CommittedScans {
		end, _, err = c.listOffset(ctx, f, histories.Latest)
	}
	return end, err
}
