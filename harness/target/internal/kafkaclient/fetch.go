package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// fetchParams describes a Fetch request for one partition on one broker.
type fetchParams struct {
	broker      int32
	addr        string  // the broker's address; empty if unknown
	replicaID   int32   // consumerReplicaID or debuggingReplicaID
	part        int32   // partition number, unique across the run's topics
	routes      []route // one for each topic id to try, in order
	offset      int64
	leaderEpoch int32 // current leader epoch; -1 disables the broker's check
	maxWait     time.Duration
	maxBytes    int32
	// extra, if not nil, is a second partition to include in the request.
	extra    *fetchParams
	features fetchFeatures
	// readCommitted selects read_committed semantics. Unlike with featureReadCommitted, the read
	// stops at an open transaction.
	readCommitted bool
}

// fetchResult is the decoded response for one partition.
type fetchResult struct {
	msgs             []histories.Message
	excerpts         []histories.Excerpt
	highWatermark    int64
	lastStableOffset int64
	nextOffset       int64 // the offset to fetch next
}

// addTo appends the messages to a read op, and updates the op's offsets.
func (r fetchResult) addTo(op *histories.Op) {
	if op.Msgs == nil {
		op.Msgs = r.msgs
	} else {
		op.Msgs = append(op.Msgs, r.msgs...)
	}
	op.Excerpts = append(op.Excerpts, r.excerpts...)
	op.HW, op.Next = r.highWatermark, 0
	if r.nextOffset > offsetAfterMessages(op.Msgs, max(op.From, op.Start)) {
		op.Next = r.nextOffset
	}
	if op.ReadCommitted {
		op.LSO = r.lastStableOffset
	}
}

// offsetAfterMessages returns the offset after the last message, or from if there is none.
func offsetAfterMessages(msgs []histories.Message, from int64) int64 {
	if len(msgs) == 0 {
		return from
	}
	return msgs[len(msgs)-1].Offset + 1
}

// fetchPosition is the offset after a response's last record. A client that continues from there
// sends that record's leader epoch, so the broker can detect and report that the record has been
// truncated (KIP-320).
type fetchPosition struct {
	part   int32
	offset int64
}

// maxFetchPositions bounds how many fetchPositions a client remembers when it monitors an existing
// cluster, because such a run may never end. A fetch from an evicted position sends no last fetched
// epoch, like the first fetch after a seek.
const maxFetchPositions = 1024

// errTruncated means that the broker's log no longer contains the last record that the client
// fetched.
var errTruncated = harness.WithCode(errors.New("LOG_TRUNCATED"), histories.CodeLogTruncated)

// fetch returns the messages from f.offset onward, and the high watermark. Its errors wrap
// ErrNotApplied, because a failed read has no effect.
func (c *Client) fetch(ctx context.Context, f fetchParams) (fetchResult, error) {
	var got fetchResult
	var err error
	for _, r := range f.routes {
		if got, err = c.fetchAndDecode(ctx, f, r); !errors.Is(err, kerr.UnknownTopicID) {
			break
		}
	}
	if err == nil {
		return got, nil
	}
	if needsMetadataRefresh(err) {
		c.markMetadataStale(f.part)
	}
	return fetchResult{}, notApplied("reading partition %d from n%d at offset %d: %w", f.part, f.broker, f.offset, err)
}

// fetchWithLastEpoch sends a Fetch request with the given last fetched epoch, or -1 for none. It
// returns the partition's response, which is valid until the next request.
func (c *Client) fetchWithLastEpoch(ctx context.Context, f fetchParams, r route, lastFetchedEpoch int32) (*kmsg.FetchResponseTopicPartition, error) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID = fetchVersion, f.replicaID
	if f.replicaID == debuggingReplicaID && c.cfg.Dialect.CommittedScans {
		req.ReplicaID = futureLocalReplicaID
	}
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(f.maxWait.Milliseconds()), 1, f.maxBytes
	req.Topics = []kmsg.FetchRequestTopic{{
		Topic:      r.topicName,
		TopicID:    r.topicID,
		Partitions: f.requestPartitions(r, lastFetchedEpoch),
	}}
	if f.readCommitted || f.features&featureReadCommitted != 0 {
		req.IsolationLevel = 1
	}
	resp, err := c.sendFetch(ctx, &f, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || !c.matchesRequest(&resp.Topics[0], req.Topics[0].Partitions) {
		return nil, errResponseMismatch
	}
	partResp := findFetchedPartition(&resp.Topics[0], r.index)
	if partResp == nil { // the other partition may have filled the response
		f.extra = nil
		return c.fetchWithLastEpoch(ctx, f, r, lastFetchedEpoch)
	}
	if partResp.ErrorCode != 0 {
		return nil, codeError(partResp.ErrorCode, nil)
	}
	withheld := !hasBatch(partResp.RecordBatches) && partResp.HighWatermark > f.offset
	if withheld && f.features&featureReadCommitted != 0 && c.cfg.Options.Variety.Shared {
		f.features &^= featureReadCommitted // another application may have an open transaction
		return c.fetchWithLastEpoch(ctx, f, r, lastFetchedEpoch)
	}
	if len(resp.Topics[0].Partitions) == 1 {
		return partResp, nil
	}
	other := findFetchedPartition(&resp.Topics[0], f.extra.routes[0].index).RecordBatches
	if len(other) > 0 && !c.cfg.needsNormalizing() && !hasIntactRecords(other, f.extra.offset) {
		return nil, fmt.Errorf("%w: the same response has corrupt batches for partition %d",
			harness.ErrContradiction, f.extra.part)
	}
	if len(other) > 0 && withheld { // only the first batch of a response may exceed the size limits
		f.extra = nil
		return c.fetchWithLastEpoch(ctx, f, r, lastFetchedEpoch)
	}
	return partResp, nil
}

// roundTripFetch sends a Fetch, and returns an error if the request as a whole was rejected.
func (c *Client) roundTripFetch(ctx context.Context, f *fetchParams, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	got, err := c.roundTrip(ctx, f.addr, req, f.maxWait)
	if err != nil {
		return nil, err
	}
	resp := got.(*kmsg.FetchResponse)
	if resp.ErrorCode != 0 {
		return nil, codeError(resp.ErrorCode, nil)
	}
	if len(resp.Topics) == 0 && resp.ThrottleMillis > 0 { // how Kafka enforces a fetch quota (KIP-219)
		return nil, fmt.Errorf("throttled for %d ms", resp.ThrottleMillis)
	}
	if t := resp.Topics; len(t) == 2 && !c.cfg.Dialect.InOrder && t[0].TopicID == t[1].TopicID && t[0].Topic == t[1].Topic {
		t[0].Partitions = append(t[0].Partitions, t[1].Partitions...) // a broker may repeat the topic
		resp.Topics = t[:1]
	}
	return resp, nil
}

// matchesRequest reports whether a response has exactly the requested partitions. Some brokers omit
// the second one when the records of the first reach the size limit.
func (c *Client) matchesRequest(topic *kmsg.FetchResponseTopic, requested []kmsg.FetchRequestTopicPartition) bool {
	if got := topic.Partitions; len(got) == 1 && hasRecords(got[0]) && !c.cfg.Dialect.InOrder {
		return slices.ContainsFunc(requested, func(q kmsg.FetchRequestTopicPartition) bool {
			return q.Partition == got[0].Partition
		})
	}
	if len(topic.Partitions) != len(requested) {
		return false
	}
	for i, q := range requested {
		if findFetchedPartition(topic, q.Partition) == nil ||
			c.cfg.Dialect.InOrder && topic.Partitions[i].Partition != q.Partition {
			return false
		}
	}
	return true
}

func hasRecords(p kmsg.FetchResponseTopicPartition) bool { return len(p.RecordBatches) > 0 }

// hasBatch reports whether the fetched bytes include a complete batch.
func hasBatch(batches []byte) bool {
	for range completeBatches(batches) {
		return true
	}
	return false
}

// hasIntactRecords reports whether batches reach offset from or beyond, and contain no corrupt
// records there.
func hasIntactRecords(batches []byte, from int64) bool {
	var read histories.Op
	err := decodeBatches(&read, batches, from)
	advances := len(read.Msgs) > 0 || offsetAfter(batches, from) > from
	return err == nil && advances && !slices.ContainsFunc(read.Msgs, func(m histories.Message) bool { return m.Value < 0 })
}

// requestPartitions returns the partition entries of the Fetch request.
func (f *fetchParams) requestPartitions(r route, lastFetchedEpoch int32) (all []kmsg.FetchRequestTopicPartition) {
	if f.extra != nil {
		all = f.extra.requestPartitions(f.extra.routes[0], -1)
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.CurrentLeaderEpoch, p.PartitionMaxBytes, p.LastFetchedEpoch = r.index, f.offset, f.leaderEpoch, f.maxBytes, lastFetchedEpoch
	if f.features&featurePolledFirst != 0 {
		return slices.Insert(all, 0, p)
	}
	return append(all, p)
}

// fetchAndDecode fetches with one topic id, checks for log truncation, and decodes the records.
func (c *Client) fetchAndDecode(ctx context.Context, f fetchParams, r route) (fetchResult, error) {
	lastFetchedEpoch, hasEpoch := c.lastFetchedEpochs[fetchPosition{f.part, f.offset}]
	if hasEpoch = hasEpoch && f.replicaID == consumerReplicaID && f.leaderEpoch >= 0; !hasEpoch {
		lastFetchedEpoch = -1
	}
	partResp, err := c.fetchWithLastEpoch(ctx, f, r, lastFetchedEpoch)
	if err != nil {
		return fetchResult{}, err
	}
	f.extra = nil
	if diverging := partResp.DivergingEpoch; hasEpoch && diverging.EndOffset >= 0 {
		delete(c.lastFetchedEpochs, fetchPosition{f.part, f.offset}) // report the truncation only once
		if c.cfg.Dialect.Forks && c.hasLastFetchedRecord(ctx, f, r, lastFetchedEpoch) {
			return fetchResult{}, fmt.Errorf("%w: epoch %d reportedly ends at offset %d, but offset %d has epoch %d",
				harness.ErrContradiction, diverging.Epoch, diverging.EndOffset, f.offset-1, lastFetchedEpoch)
		}
		return fetchResult{}, fmt.Errorf("%w: the last record read was truncated, and epoch %d ends at offset %d",
			errTruncated, diverging.Epoch, diverging.EndOffset)
	}
	if c.cfg.needsNormalizing() {
		partResp.RecordBatches = normalizeBatches(partResp.RecordBatches)
	}
	visible := partResp.RecordBatches
	if f.readCommitted {
		visible = withoutAborted(visible, partResp.AbortedTransactions)
	}
	var read histories.Op
	if err := decodeBatches(&read, visible, f.offset); err != nil {
		return fetchResult{}, fmt.Errorf("%w: %w", harness.ErrContradiction, err)
	}
	next := offsetAfter(partResp.RecordBatches, offsetAfterMessages(read.Msgs, f.offset))
	got := fetchResult{
		msgs:             read.Msgs,
		highWatermark:    partResp.HighWatermark,
		lastStableOffset: partResp.LastStableOffset,
		nextOffset:       next,
	}
	if !c.cfg.Options.Variety.Shared { // another application's records must not reach the history
		got.excerpts = read.Excerpts
	}
	if next == f.offset {
		return got, nil
	}
	last := lastLeaderEpoch(partResp.RecordBatches)
	if f.replicaID == consumerReplicaID {
		if c.cfg.Rewritten && len(c.lastFetchedEpochs) >= maxFetchPositions {
			clear(c.lastFetchedEpochs)
		}
		c.lastFetchedEpochs[fetchPosition{f.part, next}] = last
	}
	if c.cfg.Dialect.EarlyWatermark {
		got.highWatermark, got.lastStableOffset = max(got.highWatermark, next), max(got.lastStableOffset, next)
	}
	if c.cfg.Dialect.Forks && hasEpoch && last > lastFetchedEpoch {
		err = c.verifyEpochEnd(ctx, f, r, lastFetchedEpoch, firstOffsetAfterEpoch(partResp.RecordBatches, lastFetchedEpoch))
	}
	return got, err
}
