package kafka

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/records"
	"github.com/assay-project/assay/broker/replication"
)

func produceAPI() api {
	partition := []field{bytesN(4), {kind: blob}}
	topic := []field{str().upTo(12), bytesN(16).from(13), list(partition...)}
	return api{
		key: kmsg.Produce, min: 0, max: 13,
		schema: schema{fields: []field{str().from(3), bytesN(2), bytesN(4), list(topic...)}, flexible: 9},
	}
}

// The values of acks in a Produce request.
const (
	acksAll    int16 = -1
	acksNone   int16 = 0
	acksLeader int16 = 1
)

// maxProduceTimeout bounds what a client may ask for.
const maxProduceTimeout = 5 * time.Minute

// maxPipelined is the most topics and partitions of a Produce that lets later requests start before
// its answer. Each waiting partition takes about 250 bytes, with an error's text.
const maxPipelined = 512

// maxRecordErrors limits the invalid records that a response lists. It is the size of the largest
// batch that librdkafka sends by default.
const maxRecordErrors = 10_000

// stored is the result so far for one partition of a Produce request.
type stored struct {
	appended replication.Appended
	err      error
	staged   *stagedBatch // a transactional batch, until appendStaged

	stampedIn Readable // the partition, if the batch was given a log append time
	stamp     int64    // that time, in ms
}

// limitRecordErrors shortens the list of invalid records, to no less than one, and returns its length.
func (r *stored) limitRecordErrors(limit int) int {
	invalid, ok := errors.AsType[*records.InvalidError](r.err)
	if !ok {
		return 0
	}
	invalid.Records = slices.Clone(invalid.Records[:min(len(invalid.Records), max(limit, 1))])
	return len(invalid.Records)
}

// startProduce appends the batches of a request in order; the responses wait for their
// acknowledgement later. With acks=0 there is never a response; like Kafka, an error then closes
// the connection, which is how such a client learns that it should ask for metadata again.
func (c *conn) startProduce(h header, req *kmsg.ProduceRequest) (*pending, bool) {
	timeout := min(time.Duration(max(req.TimeoutMillis, 0))*time.Millisecond, maxProduceTimeout)
	deadline := time.Now().Add(timeout)
	results := make([][]stored, len(req.Topics))
	failed, recordErrors := false, 0
	elements := len(req.Topics)
	for i := range req.Topics {
		t := &req.Topics[i]
		elements += len(t.Partitions)
		results[i] = make([]stored, len(t.Partitions))
		for j := range t.Partitions {
			r := c.append(h, req, t, &t.Partitions[j])
			failed = failed || r.err != nil
			recordErrors += r.limitRecordErrors(maxRecordErrors - recordErrors)
			results[i][j] = r
			t.Partitions[j].Records = nil // it is the backend's now
		}
	}
	if req.TransactionID != nil && !c.s.appendStaged(req, results) {
		failed = true
	}
	answered := c.loan.settle(results)
	if req.Acks == acksNone {
		if !failed {
			return nil, true
		}
		return &pending{header: h}, false
	}
	p := &pending{
		header: h,
		complete: func(ctx context.Context) kmsg.Response {
			defer answered()
			defer c.deadline.stop()
			return c.s.produced(c.deadline.start(ctx, deadline), req, results)
		},
	}
	if elements+recordErrors > maxPipelined {
		p.done = make(chan struct{})
	}
	return p, true
}

// append validates and stores one batch. From version 13 on, the topic is given by id, so a late
// batch cannot land in a new topic of the same name. A transactional batch is only staged.
func (c *conn) append(h header, req *kmsg.ProduceRequest, t *kmsg.ProduceRequestTopic, p *kmsg.ProduceRequestTopicPartition) stored {
	s := c.s
	if h.tooLarge > 0 {
		err := refuse(kerr.MessageTooLarge, "the request has %d bytes (want at most %d, socket.request.max.bytes)", h.tooLarge, s.cfg.MaxRequestBytes)
		s.complaints.complain(slog.LevelWarn, c.nc.RemoteAddr(), "request too large", "why", err.Error(), "action", "client told")
		return stored{err: err}
	}
	switch req.Acks {
	case acksAll, acksNone, acksLeader:
	default:
		return stored{err: refuse(kerr.InvalidRequiredAcks, "bad acks %d (want -1, 0 or 1)", req.Acks)}
	}
	if req.Version < 7 && records.AnyZstd(p.Records) {
		return stored{err: refuse(kerr.UnsupportedCompressionType, "Produce version %d has no zstd (want at least 7)", req.Version)}
	}
	if req.Version >= 13 && t.TopicID == uuid.Nil {
		return stored{err: refuse(kerr.UnknownTopicID, "a topic has no id (Produce version %d needs one)", req.Version)}
	}
	replica, err := s.backend.Partition(t.Topic, t.TopicID, p.Partition)
	if err == nil {
		err = notInternal(replica.Topic())
	}
	if err != nil {
		return stored{err: err}
	}
	batch, err := s.prepare(replica, p.Records)
	if errors.Is(err, kerr.InvalidTimestamp) {
		s.complaints.complain(slog.LevelWarn, c.nc.RemoteAddr(), "records rejected: invalid timestamps",
			"topic", replica.Topic(), "partition", p.Partition, "why", err.Error())
	}
	if err != nil {
		return stored{err: err}
	}
	var r stored
	if at, ok := records.AppendTime(batch); ok {
		r.stamp, r.stampedIn = at, replica
	}
	if head, err := partitions.ParseBatch(batch); err == nil && head.Transactional() {
		r.staged, r.err = stage(req, replica, p.Partition, head, batch)
		return r
	}
	r.appended, r.err = replica.Append(s.ctx, batch, req.Acks == acksAll)
	return r
}

// produced waits for what was stored and makes the response. The waits of one request end by one
// deadline, the client's.
func (s *Server) produced(ctx context.Context, req *kmsg.ProduceRequest, results [][]stored) kmsg.Response {
	resp := kmsg.NewPtrProduceResponse()
	resp.Version = req.Version
	for i := range req.Topics {
		t := kmsg.NewProduceResponseTopic()
		t.Topic, t.TopicID = req.Topics[i].Topic, req.Topics[i].TopicID
		for j := range req.Topics[i].Partitions {
			r := &results[i][j]
			if r.err == nil && r.appended.Wait != nil {
				r.appended.BaseOffset, r.err = r.appended.Wait(ctx)
				if r.err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) && errors.Is(r.err, context.DeadlineExceeded) {
					r.err = refuse(kerr.RequestTimedOut, "not acknowledged within the client's timeout of %d ms", req.TimeoutMillis)
				}
			}
			p := kmsg.NewProduceResponseTopicPartition()
			p.Partition = req.Topics[i].Partitions[j].Partition
			p.ErrorCode, p.ErrorMessage = s.codeOf(r.err)
			if r.err == nil && r.appended.Note != nil {
				if note := r.appended.Note(); note != "" {
					p.ErrorMessage = &note // the code still says that it is acknowledged
				}
			}
			p.ErrorRecords = rejected(r.err)
			p.BaseOffset = -1
			if r.err == nil || errors.Is(r.err, kerr.NotEnoughReplicasAfterAppend) {
				p.BaseOffset, p.LogStartOffset = r.appended.BaseOffset, r.appended.LogStart
				p.LogAppendTime = r.logAppendTime()
			}
			if s.cfg.Observer != nil && p.ErrorCode == 0 && req.Acks == acksAll {
				s.cfg.Observer.Acknowledged(t.Topic, t.TopicID, p.Partition, p.BaseOffset, p.ErrorMessage != nil)
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// rejected names the records for which a batch was refused.
func rejected(err error) []kmsg.ProduceResponseTopicPartitionErrorRecord {
	invalid, ok := errors.AsType[*records.InvalidError](err)
	if !ok {
		return nil
	}
	out := make([]kmsg.ProduceResponseTopicPartitionErrorRecord, len(invalid.Records))
	for i := range out {
		out[i].RelativeOffset, out[i].ErrorMessage = invalid.Records[i].Delta, &invalid.Records[i].Reason
	}
	return out
}
