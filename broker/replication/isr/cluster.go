package isr

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/assay-project/assay/broker/controller"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/internal/vfs"
)

// This file does what the controllers decide.

// changed is called for every newer cluster. It only notes it, because opening logs takes time.
func (b *Broker) changed(c *controller.Cluster, end, epoch int64) {
	b.mu.Lock()
	b.cluster, b.end, b.epoch = c.Present(), end, epoch
	b.mu.Unlock()
	b.meet(c)
	b.informed()
	task.Wake(b.news)
}

// known returns the cluster as this node knows it.
func (b *Broker) known() (*controller.Cluster, int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cluster, b.epoch
}

// follows has the node's replicas follow the cluster.
func (b *Broker) follows() {
	for {
		select {
		case <-b.on.Done():
			return
		case <-b.news:
		}
		b.mu.Lock()
		c, end := b.cluster, b.end
		b.mu.Unlock()
		b.follow(c)
		if b.cfg.Poll != nil {
			b.cfg.Poll()
		}
		b.mu.Lock()
		b.followed = end
		close(b.seen)
		b.seen = make(chan struct{})
		b.mu.Unlock()
	}
}

func (b *Broker) follow(c *controller.Cluster) {
	wanted := make(map[key]bool)
	leaders := make(map[int32]bool)
	if err := b.make(c); err != nil {
		b.fail("create a partition's log", err)
		return
	}
	for _, t := range c.Sorted() {
		for i := range t.Partitions {
			p := t.Partitions[i]
			if !slices.Contains(p.Replicas, b.cfg.Node) {
				continue
			}
			k := key{t.ID, int32(i)}
			wanted[k] = true
			r := b.replica(k)
			if r == nil { // it could not be made yet
				continue
			}
			r.decide(c, t)
			if p.Leader >= 0 && p.Leader != b.cfg.Node {
				leaders[p.Leader] = true
			}
		}
	}
	b.dismiss(c, wanted)
	b.fetch(leaders)
}

// make creates the replicas that this node lacks. The marks name each before it has data, so
// missing files mean a loss.
func (b *Broker) make(c *controller.Cluster) error {
	made := false
	var names []string
	for _, t := range c.Sorted() {
		for i := range t.Partitions {
			k := key{t.ID, int32(i)}
			known := b.replica(k)
			if known != nil || b.on.Err() != nil || !slices.Contains(t.Partitions[i].Replicas, b.cfg.Node) { // there may be thousands to be made
				continue
			}
			if !made {
				var err error
				if names, err = b.cfg.FS.List(); vfs.CauseOf(err) == vfs.Process {
					b.later()
					return nil
				} else if err != nil {
					return err
				}
			}
			err := b.create(k, t.Name, names)
			if vfs.CauseOf(err) != vfs.Medium {
				b.logger.Error("cannot create a partition's log; retrying", "topic", t.Name, "partition", i, "err", err)
				b.later()
				continue
			}
			if err != nil {
				return err
			}
			made = true
		}
	}
	if made {
		b.save()
	}
	return nil
}

// await waits until this node has applied the controllers' log up to a place, or ctx ends.
func (b *Broker) await(ctx context.Context, end int64) {
	for {
		b.mu.Lock()
		seen, at := b.seen, b.followed
		b.mu.Unlock()
		if at >= end {
			return
		}
		select {
		case <-seen:
		case <-ctx.Done():
			return
		}
	}
}

// source draws ids, and where replicas go.
type source struct {
	mu   sync.Mutex // guards rand
	rand *rand.Rand
}

// id draws a random (version 4) id.
func (s *source) id() uuid.UUID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return partitions.NewID(s.rand)
}

// number draws a number below n.
func (s *source) number(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rand.IntN(n)
}

// lags has leaders look for followers that are behind for too long.
func (b *Broker) lags() {
	for late := range task.Ticks(b.on, nil, b.opts.Lag/2) {
		if late { // a leader that was frozen has heard from no follower
			continue
		}
		for _, r := range b.all() {
			r.shrink(time.Now())
		}
	}
}
