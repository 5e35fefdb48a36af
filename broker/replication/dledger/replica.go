package dledger

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/grouptopics"
	"github.com/assay-project/assay/broker/replication/internal/kafkaerr"
	"github.com/assay-project/assay/broker/replication/internal/purgatory"
	"github.com/assay-project/assay/broker/replication/internal/retention"
)

var (
	_ replication.Broker  = (*Broker)(nil)
	_ replication.Replica = replica{}
)

// Replica implements replication.Broker.
func (b *Broker) Replica(topic string, id uuid.UUID, index int32) (replication.Replica, error) {
	local, err := grouptopics.FindPartition(b.machine(), b.opts.Log.Groups, topic, id, index)
	if err != nil {
		return nil, err
	}
	return replica{b: b, part: local}, nil
}

func (b *Broker) machine() *partitions.Machine {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.log.machine
}

// replica is a lightweight handle to this node's replica of one partition. One is created for each
// request.
type replica struct {
	b    *Broker
	part *partitions.Index
}

// View implements replication.Replica.
func (p replica) View() (replication.View, error) {
	b := p.b
	term := uint32(b.server.Term())
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.log.machine.Partition(p.part.Topic, p.part.Number) != p.part {
		return replication.View{}, kerr.UnknownTopicOrPartition // deleted, or the log was truncated since the handle was made
	}
	v := replication.View{
		Part: p.part, Cut: b.truncations, Epoch: int32(term), Leading: term > 0 && b.leadership.Term == term,
		Rebuilding: b.rebuilding, Visible: p.part.HighWatermark(b.highWatermark),
	}
	v.Serves = v.Leading
	v.Readable = b.leadership.Ready && !b.rebuilding
	if b.opts.Read == ReadLocal && b.lastReadyTerm > 0 && b.lastReadyTerm == term { // a former leader serves reads until it sees a higher term
		v.Serves, v.Readable = true, !b.rebuilding
	}
	return v, nil
}

// Confirm implements replication.Replica. It fences reads on a deposed leader, as far as the read
// option requires.
func (p replica) Confirm(ctx context.Context, since time.Time) error {
	if p.b.opts.Read == ReadLocal {
		return nil
	}
	err := p.b.server.Confirm(ctx, since, p.b.opts.Read == ReadLease)
	switch {
	case errors.Is(err, consensus.ErrNotReady):
		return kafkaerr.Errorf(kerr.OffsetNotAvailable, "%v", err)
	case errors.Is(err, consensus.ErrNotLeader):
		return kafkaerr.Errorf(kerr.NotLeaderForPartition, "%v", err)
	case err != nil:
		return kafkaerr.TimedOut(err.Error())
	}
	return nil
}

// AppendBatches implements replication.Replica. It reads batches from the log and appends them to
// dst.
func (p replica) AppendBatches(dst []byte, entries []partitions.Entry) ([]byte, error) {
	return grouptopics.ReadBatches(dst, p.b.server.Log(), p.part, entries)
}

// Watch implements replication.Replica.
func (p replica) Watch(wake chan<- struct{}) (stop func()) { return p.part.Watch(wake) }

// Remove implements replication.Replica. It serves DeleteRecords, and returns the new log start
// offset.
func (p replica) Remove(ctx context.Context, offset int64) (start int64, err error) {
	var w *purgatory.Waiter
	err = p.b.proposeChange(ctx, func(ew *entryWriter) error {
		part := ew.Machine().Partition(p.part.Topic, p.part.Number)
		if part == nil {
			return grouptopics.PartitionDeletedError(p.part)
		}
		if !ew.b.leadership.Ready {
			return kafkaerr.TimedOut("the leader does not know the high watermark yet")
		}
		deletion, err := retention.ValidateDeleteRecords(part, offset, part.HighWatermark(ew.b.highWatermark))
		switch {
		case err != nil:
		case deletion.Offset <= part.LogStart(): // already deleted, but the deletion may be uncommitted
			w = ew.Await(ew.b.log.pendingDeletionEnd)
		default:
			w, err = ew.appendWithWaiter(partitions.KindStart, deletion.Payload())
		}
		return err
	})
	if err == nil {
		err = w.Wait(ctx)
	}
	if err != nil {
		return -1, err
	}
	return p.part.LogStart(), nil
}

// Setting implements replication.Changeable.
func (p replica) Setting(name string) string {
	if t := p.b.machine().TopicByID(p.part.Topic); t != nil {
		return t.Configs[name]
	}
	return ""
}
