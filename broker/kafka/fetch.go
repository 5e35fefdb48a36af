package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

func fetchAPI() api {
	topic := []field{str().upTo(12), bytesN(16).from(13)}
	partition := list(bytesN(4), bytesN(4).from(9), bytesN(8), bytesN(4).from(12), bytesN(8).from(5), bytesN(4))
	return api{
		key: kmsg.Fetch, min: 4, max: 13,
		schema: schema{
			fields: []field{
				bytesN(4 + 4 + 4), bytesN(4).from(3), bytesN(1).from(4), bytesN(4 + 4).from(7),
				list(append(topic[:2:2], partition)...),
				list(append(topic[:2:2], plainList(bytesN(4)))...).from(7),
				str().from(11),
			},
			flexible: 12, refused: 1, // the state of a fetching broker
		},
		handle: fetch,
		refuse: refuseFetch,
	}
}

// refuseFetch answers a client that cannot read record batches of magic 2.
func refuseFetch(req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	for _, asked := range req.(*kmsg.FetchRequest).Topics {
		t := kmsg.NewFetchResponseTopic()
		t.Topic = asked.Topic
		for _, p := range asked.Partitions {
			out := kmsg.NewFetchResponseTopicPartition()
			out.Partition, out.ErrorCode, out.HighWatermark, out.RecordBatches = p.Partition, kerr.UnsupportedVersion.Code, -1, []byte{}
			t.Partitions = append(t.Partitions, out)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// Replica ids in Fetch and ListOffsets that are not brokers.
const (
	replicaConsumer = -1
	replicaScanner  = -2
)

// readCommitted is an isolation level. Its readers get a list of aborted transactions, not null.
const readCommitted = 1

// isolated applies a request's isolation level, which affects only consumers.
func (r Reader) isolated(level int8) Reader {
	if r == Consumer && level == readCommitted {
		return CommittedConsumer
	}
	return r
}

// readerOf says on whose behalf a request with that replica id reads. Brokers replicate by a
// protocol of their own.
func readerOf(replica int32) (Reader, error) {
	switch replica {
	case replicaConsumer:
		return Consumer, nil
	case replicaScanner:
		return Scanner, nil
	}
	return Consumer, refuse(kerr.InvalidRequest, "unsupported replica id %d: brokers cannot fetch here", replica)
}

// fetchResponse is a response with the memory of its batches, which is free once it is sent.
type fetchResponse struct {
	*kmsg.FetchResponse
	batches *[]byte // from Server.buffers; nil if there are no batches
}

// fetch answers as soon as it has MinBytes, an error or a divergence, or when MaxWait is over. A
// Scanner does not wait. Its high watermark is the replica's log end, up to which it may read.
func fetch(ctx context.Context, s *Server, asked kmsg.Request) kmsg.Response {
	req := asked.(*kmsg.FetchRequest)
	// A client that opens a session (epoch 0) gets session 0, which means none. It then sends full
	// requests, as with a broker whose session cache is full (KIP-227).
	if req.SessionEpoch > 0 || req.SessionEpoch < -1 {
		resp := kmsg.NewPtrFetchResponse()
		resp.Version = req.Version
		resp.ErrorCode = kerr.FetchSessionIDNotFound.Code
		return resp
	}
	wait := min(time.Duration(max(req.MaxWaitMillis, 0))*time.Millisecond, s.cfg.IdleTimeout)
	if req.ReplicaID == replicaScanner {
		wait = 0
	}
	f := fetching{s: s, req: req, since: time.Now()}
	if wait > 0 {
		f.wake = make(chan struct{}, 1)
	}
	defer f.unwatch()
	var over *time.Timer // made by the first wait: most fetches need none
	for {
		resp, done := f.pass(ctx)
		if done || wait == 0 {
			return resp
		}
		if over == nil {
			over = time.NewTimer(wait)
			defer over.Stop()
		}
		select {
		case <-f.wake:
		case <-over.C:
			return resp
		case <-ctx.Done():
			return resp
		}
	}
}

// fetching is the work on a Fetch. The fields below watched describe the last pass.
type fetching struct {
	s          *Server
	req        *kmsg.FetchRequest
	since      time.Time     // when the request came
	wake       chan struct{} // nil: it does not wait
	watched    []func()      // each ends a watch
	left       int           // bytes that the response may still take
	batches    *[]byte       // of all partitions; nil while there are none, so that a fetch that waits holds no memory
	partitions int           // asked for
	urgent     bool          // something is to be answered without waiting
}

// pass reads everything, and reports whether to answer at once. It invalidates the previous
// response.
func (f *fetching) pass(ctx context.Context) (_ fetchResponse, done bool) {
	f.unwatch()
	if f.batches == nil {
		f.batches = f.s.buffers.get()
	}
	*f.batches = (*f.batches)[:0]
	f.left, f.partitions, f.urgent = min(max(int(f.req.MaxBytes), 0), f.s.cfg.MaxFetchBytes), 0, false
	resp := f.read(ctx)
	found := len(*f.batches)
	if found == 0 {
		f.s.buffers.put(f.batches)
		f.batches = nil
	}
	return fetchResponse{resp, f.batches}, f.urgent || f.partitions == 0 || found >= int(f.req.MinBytes) || f.left == 0
}

func (f *fetching) unwatch() {
	for _, stop := range f.watched {
		stop()
	}
	f.watched = f.watched[:0]
}

// read stops when ctx ends: a request may ask for a hundred thousand partitions.
func (f *fetching) read(ctx context.Context) *kmsg.FetchResponse {
	resp := kmsg.NewPtrFetchResponse()
	resp.Version = f.req.Version
	for i := range f.req.Topics {
		asked := &f.req.Topics[i]
		t := kmsg.NewFetchResponseTopic()
		t.Topic, t.TopicID = asked.Topic, asked.TopicID
		for j := range asked.Partitions {
			if ctx.Err() != nil {
				return resp
			}
			f.partitions++
			t.Partitions = append(t.Partitions, f.partition(ctx, asked, &asked.Partitions[j]))
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// partition reads one partition.
func (f *fetching) partition(ctx context.Context, t *kmsg.FetchRequestTopic, p *kmsg.FetchRequestTopicPartition) kmsg.FetchResponseTopicPartition {
	out := kmsg.NewFetchResponseTopicPartition()
	out.Partition, out.HighWatermark = p.Partition, -1
	out.DivergingEpoch.Default()
	out.CurrentLeader.Default()
	out.SnapshotID.Default()
	out.RecordBatches = []byte{} // sarama cannot read null
	if f.req.IsolationLevel == readCommitted {
		out.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
	}
	if err := f.fill(ctx, &out, t, p); err != nil {
		f.urgent = true
		out.ErrorCode = f.s.code(err)
	}
	return out
}

func (f *fetching) fill(ctx context.Context, out *kmsg.FetchResponseTopicPartition, t *kmsg.FetchRequestTopic, p *kmsg.FetchRequestTopicPartition) error {
	as, err := readerOf(f.req.ReplicaID)
	if err != nil {
		return err
	}
	if f.req.Version >= 13 && t.TopicID == uuid.Nil {
		return refuse(kerr.UnknownTopicID, "a topic has no id")
	}
	replica, err := f.s.backend.Partition(t.Topic, t.TopicID, p.Partition) // a request has the one or the other
	if err != nil {
		return err
	}
	if f.wake != nil {
		f.watched = append(f.watched, replica.Watch(f.wake))
	}
	if as == Consumer {
		if err := replica.Confirm(ctx, f.since); err != nil {
			return err
		}
	}
	if p.LastFetchedEpoch >= 0 {
		diverged, err := f.divergence(out, as, replica, p)
		if err != nil || diverged {
			return err
		}
	}
	if s, ok := replica.(replication.Selector); ok && as == Consumer && f.req.Rack != "" {
		if other := s.Closest(f.req.Rack, p.FetchOffset); other != 0 {
			f.urgent = true
			out.PreferredReadReplica = other
			return nil
		}
	}
	as = as.isolated(f.req.IsolationLevel)
	limit := min(f.left, max(int(p.PartitionMaxBytes), 0))
	// Only the first batch of a response may be larger than the limits, so that a consumer always
	// gets on. What does not fit any more comes with the next request.
	before := len(*f.batches)
	got, err := replica.Read(*f.batches, Query{As: as, Offset: p.FetchOffset, MaxBytes: limit, AtLeastOne: before == 0, LeaderEpoch: p.CurrentLeaderEpoch})
	if err != nil {
		return err
	}
	f.ends(out, as, got)
	if len(got.Batches) > before {
		*f.batches, out.RecordBatches = got.Batches, got.Batches[before:]
		f.left = max(f.left-len(out.RecordBatches), 0)
		if f.s.cfg.Observer != nil && f.req.ReplicaID == replicaConsumer {
			f.s.cfg.Observer.Served(t.Topic, t.TopicID, p.Partition, out.RecordBatches)
		}
	}
	return nil
}

// divergence tells a reader that sent the epoch of its last record where the logs diverge
// (KIP-595). A read before the log's start gets that error first.
func (f *fetching) divergence(out *kmsg.FetchResponseTopicPartition, as Reader, replica Partition, p *kmsg.FetchRequestTopicPartition) (bool, error) {
	epoch, end, err := replica.EpochEnd(p.LastFetchedEpoch, p.CurrentLeaderEpoch)
	if err != nil {
		return false, err
	}
	if epoch < 0 || end < 0 {
		return false, refuse(kerr.OffsetOutOfRange, "epoch %d has not begun", p.LastFetchedEpoch)
	}
	if epoch >= p.LastFetchedEpoch && end >= p.FetchOffset {
		return false, nil
	}
	got, err := replica.Read(nil, Query{As: as, Offset: p.FetchOffset, LeaderEpoch: p.CurrentLeaderEpoch})
	if err != nil && (p.FetchOffset < got.LogStart || !errors.Is(err, kerr.OffsetOutOfRange)) {
		return false, err
	}
	f.urgent = true
	f.ends(out, as, got)
	out.DivergingEpoch.Epoch, out.DivergingEpoch.EndOffset = epoch, end
	return true, nil
}

// ends tells the reader between which offsets it may read, and which transactions it must skip.
func (*fetching) ends(out *kmsg.FetchResponseTopicPartition, as Reader, got Fetched) {
	out.HighWatermark, out.LogStartOffset = got.Committed, got.LogStart
	if as == Scanner {
		out.HighWatermark = got.LogEnd
	}
	out.LastStableOffset = got.Stable
	for _, a := range got.Aborted {
		out.AbortedTransactions = append(out.AbortedTransactions,
			kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.First})
	}
}
