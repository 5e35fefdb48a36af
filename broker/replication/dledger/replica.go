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
	"github.com/assay-project/assay/broker/replication/internal/coded"
	"github.com/assay-project/assay/broker/replication/internal/grouped"
	"github.com/assay-project/assay/broker/replication/internal/retention"
	"github.com/assay-project/assay/broker/replication/internal/waiting"
)

var (
	_ replication.Broker  = (*Broker)(nil)
	_ replication.Replica = replica{}
)

// Replica implements replication.Broker.
func (b *Broker) Replica(topic string, id uuid.UUID, index int32) (replication.Replica, error) {
	local, err := grouped.FindPartition(b.machine(), b.opts.Log.Groups, topic, id, index)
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

// replica is this node's copy of one partition. It is a pair of handles, made for each request.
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
		Part: p.part, Cut: b.cuts, Epoch: int32(term), Leading: b.lead.Term > 0, Rebuilding: b.rebuilding, Visible: p.part.HighWatermark(b.committed),
	}
	v.Serves = v.Leading
	v.Readable = b.lead.Ready && !b.rebuilding
	if b.opts.Read == ReadLocal && b.led > 0 && b.led == term { // it has heard of no later term
		v.Serves, v.Readable = true, !b.rebuilding
	}
	return v, nil
}

// Confirm implements replication.Replica.
func (p replica) Confirm(ctx context.Context, since time.Time) error {
	if p.b.opts.Read == ReadLocal {
		return nil
	}
	err := p.b.server.Confirm(ctx, since, p.b.opts.Read == ReadLease)
	switch {
	case errors.Is(err, consensus.ErrNotReady):
		return coded.Errorf(kerr.OffsetNotAvailable, "%v", err)
	case errors.Is(err, consensus.ErrNotLeader):
		return coded.Errorf(kerr.NotLeaderForPartition, "%v", err)
	case err != nil:
		return coded.TimedOut(err.Error())
	}
	return nil
}

// AppendBatches implements replication.Replica.
func (p replica) AppendBatches(dst []byte, entries []partitions.Entry) ([]byte, error) {
	return grouped.ReadBatches(dst, p.b.server.Log(), p.part, entries)
}

// Watch implements replication.Replica.
func (p replica) Watch(wake chan<- struct{}) (stop func()) { return p.part.Watch(wake) }

// Remove implements replication.Replica.
func (p replica) Remove(ctx context.Context, offset int64) (start int64, err error) {
	var w *waiting.Waiter
	err = p.b.alter(ctx, func(l *leading) error {
		part := l.Machine().Partition(p.part.Topic, p.part.Number)
		if part == nil {
			return grouped.Deleted(p.part)
		}
		if !l.b.lead.Ready {
			return coded.TimedOut("the leader does not know yet what is committed")
		}
		old, err := retention.Asked(part, offset, part.HighWatermark(l.b.committed))
		switch {
		case err != nil:
		case old.Offset <= part.LogStart(): // their removal may not be committed yet
			w = l.Await(l.b.log.removal)
		default:
			w, err = l.append(partitions.KindStart, old.Payload())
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
