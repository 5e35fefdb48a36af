package coordinator

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Verification asks a transaction coordinator whether a partition of Topic is part of a producer's
// ongoing transaction.
type Verification struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	Partition       int32
	Add             bool // add the partition if it is missing (KIP-890)
}

// mostVerifications bounds how often markers may overtake one commit before the client must retry.
const mostVerifications = 3

// errOvertaken is returned when a marker arrived after a commit's verification began.
var errOvertaken = refuse(kerr.CoordinatorLoadInProgress, "a transaction of the producer has just ended")

// commitInTxn answers TxnOffsetCommit when the offsets are durable. They are pending until the
// transaction's marker arrives.
func (c *Coordinator) commitInTxn(ctx context.Context, req *kmsg.TxnOffsetCommitRequest) kmsg.Response {
	plain, answers := asPlainCommit(req), new(kmsg.OffsetCommitResponse)
	if commits := commitsOf(plain, c.topicsOf(ctx, plain), answers); len(commits) > 0 {
		err := c.verified(ctx, req, func(s *shard) error {
			if err := s.mayCommitInTxn(req, commits); err != nil {
				return err
			}
			commits = rejectLargeMetadata(commits) // they must not become pending (KAFKA-16371)
			return s.stage(req, commits)
		})
		for _, o := range commits {
			*o.answer = txnCommitCode(err, req.Version)
		}
	}
	resp := &kmsg.TxnOffsetCommitResponse{Version: req.Version}
	for _, t := range answers.Topics {
		out := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// asPlainCommit returns an OffsetCommit request with the same offsets.
func asPlainCommit(req *kmsg.TxnOffsetCommitRequest) *kmsg.OffsetCommitRequest {
	plain := &kmsg.OffsetCommitRequest{Version: 9}
	if req.Version >= 6 {
		plain.Version = 10 // topic ids
	}
	for _, t := range req.Topics {
		out := kmsg.OffsetCommitRequestTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetCommitRequestTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
			})
		}
		plain.Topics = append(plain.Topics, out)
	}
	return plain
}

// txnCommitCode returns the code of an error that clients of a request version understand.
func txnCommitCode(err error, version int16) int16 {
	switch {
	case version < 6 && (errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.StaleMemberEpoch)):
		return kerr.IllegalGeneration.Code
	case version < 4 && errors.Is(err, kerr.TransactionAbortable):
		return kerr.InvalidTxnState.Code
	case errors.Is(err, kerr.ProducerFenced):
		return kerr.InvalidProducerEpoch.Code
	case errors.Is(err, kerr.ConcurrentTransactions):
		return kerr.CoordinatorLoadInProgress.Code
	}
	return code(err)
}

// verified is Coordinator.do for a request whose transaction must be ongoing. The shard is not
// locked during the verification, so that is repeated if a marker of the producer arrives meanwhile.
// Offsets stored after their marker would stay pending, or join the next transaction.
func (c *Coordinator) verified(ctx context.Context, req *kmsg.TxnOffsetCommitRequest, f func(*shard) error) error {
	if c.cfg.Verify == nil {
		return refuse(kerr.InvalidTxnState, "this node has no transaction coordinator")
	}
	s, err := c.shardOf(ctx, req.Group)
	if err != nil {
		return err
	}
	v := Verification{req.TransactionalID, req.ProducerID, req.ProducerEpoch, s.number, req.Version >= 5}
	for range mostVerifications {
		var markers int
		if _, err := s.locked(ctx, func() error {
			markers = s.producer(req.ProducerID).markers
			return nil
		}); err != nil {
			return err
		}
		if err := c.cfg.Verify(ctx, v); err != nil {
			return verificationError(err)
		}
		err = s.do(ctx, func() error {
			if s.producer(req.ProducerID).markers != markers {
				return errOvertaken
			}
			return f(s)
		})
		if !errors.Is(err, errOvertaken) {
			break
		}
	}
	return err
}

// verificationError makes clients retry at this node if the transaction coordinator is unavailable.
func verificationError(err error) error {
	if kerr.IsRetriable(err) {
		return refuse(kerr.CoordinatorLoadInProgress, "verify the transaction: %v", err)
	}
	return err
}

// mayCommitInTxn fences members that have lost their partitions (KIP-447). A producer that names no
// member is fenced by its epoch alone. Unlike a plain commit, this one is accepted while a classic
// group waits for its assignment: producers treat REBALANCE_IN_PROGRESS as fatal.
func (s *shard) mayCommitInTxn(req *kmsg.TxnOffsetCommitRequest, commits []committing) error {
	g := s.groups[req.Group]
	anonymous := req.MemberID == "" && req.InstanceID == nil
	switch {
	case req.Generation < 0 && (anonymous || g == nil || g.empty()):
		return nil
	case g == nil:
		return kerr.GroupIDNotFound
	case g.consumers != nil:
		return g.consumers.mayCommit(req.MemberID, req.Generation, commits)
	}
	_, err := g.classic.current(req.MemberID, req.InstanceID, req.Generation)
	return err
}

// stage adds offsets to the pending offsets of a producer.
func (s *shard) stage(req *kmsg.TxnOffsetCommitRequest, commits []committing) error {
	p := s.producer(req.ProducerID)
	if req.ProducerEpoch < p.epoch {
		return refuse(kerr.InvalidProducerEpoch, "producer epoch %d (want at least %d)", req.ProducerEpoch, p.epoch)
	}
	if len(commits) == 0 {
		return nil
	}
	if len(commits)*len(req.Group) > mostWriteBytes { // each key repeats the name
		return kerr.InvalidCommitOffsetSize
	}
	pending := make(map[groupPosition]offset, len(p.pending)+len(commits))
	if req.ProducerEpoch == p.epoch { // otherwise their marker was lost, and may have been an abort
		maps.Copy(pending, p.pending)
	}
	for _, o := range commits {
		if g := s.groups[req.Group]; g != nil {
			o.offset.at = g.afterPending(o.position, latest(o.offset.at, g.offsets[o.position].at))
		}
		pending[groupPosition{req.Group, o.position}] = o.offset
	}
	p.epoch, p.pending, p.active = req.ProducerEpoch, pending, time.Now()
	record := p.record()
	if len(record.Value) > mostPendingBytes {
		return kerr.InvalidCommitOffsetSize
	}
	if err := s.write(record); err != nil {
		return err
	}
	s.setProducer(p)
	return nil
}

// latest returns the later of two timestamps as they are stored: by the wall clock, in milliseconds.
func latest(a, b time.Time) time.Time { return time.UnixMilli(max(a.UnixMilli(), b.UnixMilli())) }
