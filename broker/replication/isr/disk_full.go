package isr

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/controller"
	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/replication/internal/kafkaerr"
	"github.com/assay-project/assay/broker/replication/internal/produce"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// This file handles a full disk and file descriptor exhaustion. Neither counts as a disk failure:
// the node resumes when the resource is available again.

const (
	// minTransferBackoff and maxTransferBackoff bound the delay between leadership transfers of a
	// partition. Without a backoff, leadership would rotate constantly when every disk is full.
	minTransferBackoff, maxTransferBackoff = 2 * time.Second, 5 * time.Minute
)

// checkDiskSpace returns a Kafka error if the disk is too full to accept new records.
func (b *Broker) checkDiskSpace() error { return produce.CheckDiskSpace(b.cfg.FS) }

// onAppendRejected returns the Kafka error for an append that the log rejected without storing
// anything. If the disk was full, it records the time.
func (b *Broker) onAppendRejected(cause error) error {
	if vfs.CauseOf(cause) == vfs.DiskFull {
		b.lastDiskFull.Store(time.Now().UnixNano())
	}
	return kafkaerr.Errorf(kerr.KafkaStorageError, "%v", cause)
}

// storeWithRetry writes a small state file, and retries while disk space or file descriptors are
// exhausted. An error means that the disk has failed or the node is shutting down.
func (b *Broker) storeWithRetry(f durable.File, content []byte) error {
	if err := f.Store(b.cfg.FS, content); err == nil || vfs.CauseOf(err) == vfs.MediaFailure {
		return err
	}
	b.blockedWrites.Add(1)
	defer b.blockedWrites.Add(-1)
	return f.Insist(b.runCtx, b.cfg.FS, content, b.logger)
}

// retryMetadataLater schedules another applyMetadata after a replica could not be created.
func (b *Broker) retryMetadataLater() {
	time.AfterFunc(durable.RetryGap, func() { task.Wake(b.metadataChanged) })
}

// wasRecentlyFull reports whether the disk is full or recently was. A blocked state file write
// counts too, because appends may queue behind it instead of being rejected.
func (b *Broker) wasRecentlyFull(now time.Time) bool {
	return b.checkDiskSpace() != nil || b.blockedWrites.Load() > 0 ||
		now.UnixNano()-b.lastDiskFull.Load() < int64(2*minTransferBackoff)
}

// transferAttempt records a partition's last leadership transfer that may have taken effect.
type transferAttempt struct {
	at      time.Time
	backoff time.Duration // the delay before the next attempt
}

// diskFullLoop transfers this node's leaderships while its disk is full. It iterates over the
// metadata instead of the local replicas, because a full node may be unable to create a new
// partition's log, or to apply metadata at all.
func (b *Broker) diskFullLoop() {
	attempts := make(map[partitionKey]transferAttempt)
	for range task.Ticks(b.runCtx, nil, minTransferBackoff) {
		if !b.wasRecentlyFull(time.Now()) {
			clear(attempts)
			continue
		}
		c, _ := b.metadata()
		for _, t := range c.Sorted() {
			for i := range t.Partitions {
				k := partitionKey{t.ID, int32(i)}
				last := attempts[k]
				if time.Since(last.at) < last.backoff {
					continue
				}
				if to := b.chooseSuccessor(k, time.Now()); to != 0 && b.transferLeadership(k, to) {
					attempts[k] = transferAttempt{time.Now(), min(2*max(last.backoff, minTransferBackoff), maxTransferBackoff)}
				}
			}
		}
	}
}

// chooseSuccessor returns the next in-sync replica that could take over as leader, or 0 if there is
// none or this node is not the leader. It prefers a follower that fetched recently. Any other may
// have crashed without being fenced yet, and its election could make it the only ISR member.
func (b *Broker) chooseSuccessor(k partitionKey, now time.Time) (to int32) {
	c, _ := b.metadata()
	t := c.Topics[k.topic]
	if t == nil || int(k.partition) >= len(t.Partitions) {
		return 0
	}
	p, r := t.Partitions[k.partition], b.replica(k)
	i := slices.Index(p.Replicas, b.cfg.Node)
	if p.Leader != b.cfg.Node || i < 0 {
		return 0
	}
	for _, id := range slices.Concat(p.Replicas[i+1:], p.Replicas[:i]) {
		if !containsNode(p.ISR, id) || !c.Alive(id) {
			continue
		}
		if r != nil && r.fetchedSince(id, now.Add(-2*fetchMaxWait)) {
			return id
		}
		to = cmp.Or(to, id)
	}
	return to
}

// fetchedSince reports whether a follower has fetched from this replica after a time.
func (r *replica) fetchedSince(id int32, since time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.followers[id]
	return f != nil && f.lastFetchTime.After(since)
}

// transferLeadership asks the controller to elect another replica, which must be in the ISR. It
// reports whether the election may have taken effect.
func (b *Broker) transferLeadership(k partitionKey, to int32) bool {
	ctx, cancel := context.WithTimeout(b.runCtx, b.opts.Session)
	defer cancel()
	_, refusal := b.link.Do(ctx,
		controller.Command{Elect: &controller.Election{Topic: k.topic, Partition: k.partition, Broker: to}})
	if refusal == nil {
		b.logger.Warn("the disk is full: transferring a partition's leadership",
			"topic", k.topic, "partition", k.partition, "leader", to)
	}
	return refusal == nil || refusal.Code == kerr.RequestTimedOut.Code
}
