package isr

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/controller"
	"github.com/assay-project/assay/broker/durable"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/replication/internal/coded"
	"github.com/assay-project/assay/broker/replication/internal/produce"
	"github.com/assay-project/assay/internal/vfs"
)

// This file is for a node whose disk is full, or whose process has no file descriptor left. Its
// disk has not failed: the node goes on when there is room.

const (
	// yieldGap and mostYieldGap bound the time between two attempts to hand over leaderships. If
	// every disk is full, leaders would otherwise change all the time.
	yieldGap, mostYieldGap = 2 * time.Second, 5 * time.Minute
)

// room returns why this node takes no new messages for now, or nil. The error is Kafka's.
func (b *Broker) room() error { return produce.Room(b.cfg.FS) }

// refused is the answer to a producer whose batch the log has refused. Nothing was stored.
func (b *Broker) refused(cause error) error {
	if vfs.CauseOf(cause) == vfs.Space {
		b.noSpace.Store(time.Now().UnixNano())
	}
	return coded.Errorf(kerr.KafkaStorageError, "%v", cause)
}

// put stores a small file, and waits while there is no room for it. An error means that the disk
// has failed, or that the node stops.
func (b *Broker) put(f durable.File, content []byte) error {
	if err := f.Store(b.cfg.FS, content); err == nil || vfs.CauseOf(err) == vfs.Medium {
		return err
	}
	b.waits.Add(1)
	defer b.waits.Add(-1)
	return f.Insist(b.on, b.cfg.FS, content, b.logger)
}

// later retries the cluster's state, because a partition could not be created.
func (b *Broker) later() {
	time.AfterFunc(durable.RetryGap, func() { task.Wake(b.news) })
}

// full reports whether this node has had no room lately. While a file waits for room, appends may
// wait behind it, so that none is refused.
func (b *Broker) full(now time.Time) bool {
	return b.room() != nil || b.waits.Load() > 0 || now.UnixNano()-b.noSpace.Load() < int64(2*yieldGap)
}

// yields has others lead while this node's disk is full.
func (b *Broker) yields() {
	gap, next := yieldGap, time.Time{}
	for range task.Ticks(b.on, nil, yieldGap) {
		now := time.Now()
		if !b.full(now) {
			gap, next = yieldGap, time.Time{}
			continue
		}
		b.decline()
		if !now.Before(next) {
			for _, r := range b.all() {
				r.yield()
			}
			gap = min(2*gap, mostYieldGap)
			next = time.Now().Add(gap)
		}
	}
}

// successor returns the next replica in sync that could lead; 0: there is none. One that fetches
// goes first. A silent one may be dead and not yet fenced, and as a new leader it may be the only
// one in sync.
func (r *replica) successor(now time.Time) (to int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.Index(r.is.Replicas, r.b.cfg.Node)
	if !r.leads || i < 0 {
		return 0
	}
	for _, id := range slices.Concat(r.is.Replicas[i+1:], r.is.Replicas[:i]) {
		if !in(r.is.ISR, id) || !r.cluster.Alive(id) {
			continue
		}
		if f := r.followers[id]; f != nil && now.Sub(f.fetched) < 2*fetchWait {
			return id
		}
		to = cmp.Or(to, id)
	}
	return to
}

// yield asks the controllers for another leader, if a replica in sync can be one.
func (r *replica) yield() {
	if to := r.successor(time.Now()); to != 0 {
		r.b.handOver(r.key, to)
	}
}

// decline hands over the partitions that this node is to lead, and has not begun to: without room
// it may be unable to make their logs, or to follow the cluster at all.
func (b *Broker) decline() {
	c, _ := b.known()
	for _, t := range c.Sorted() {
		for i, p := range t.Partitions {
			k := key{t.ID, int32(i)}
			if p.Leader != b.cfg.Node {
				continue
			}
			if r := b.replica(k); r != nil && r.leadsIn(p.LeaderEpoch) {
				continue
			}
			if next := slices.IndexFunc(p.ISR, func(id int32) bool { return id != b.cfg.Node && c.Alive(id) }); next >= 0 {
				b.handOver(k, p.ISR[next])
			}
		}
	}
}

// handOver asks the controllers to let another replica lead. They refuse one that is not in sync.
func (b *Broker) handOver(k key, to int32) {
	ctx, cancel := context.WithTimeout(b.on, b.opts.Session)
	defer cancel()
	if _, why := b.link.Do(ctx, controller.Command{Elect: &controller.Election{Topic: k.topic, Partition: k.partition, Broker: to}}); why == nil {
		b.logger.Warn("the disk is full: another node leads a partition", "topic", k.topic, "partition", k.partition, "leader", to)
	}
}
