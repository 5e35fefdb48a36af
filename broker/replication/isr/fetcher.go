package isr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/peer"
)

// fetcher replicates all partitions that this node follows from one leader.
type fetcher struct {
	leader int32
	cancel context.CancelFunc

	mu      sync.Mutex       // guards conn
	conn    *peer.Conn       // nil while disconnected
	session *followerSession // the fetch session on conn; used only by fetchLoop
	body    []byte           // reusable request buffer; used only by fetchLoop
}

const (
	// fetchMaxWait is how long the leader may hold a fetch while it has no new data.
	fetchMaxWait = 500 * time.Millisecond
	// fetchBackoff is how long a follower waits after an error.
	fetchBackoff = 50 * time.Millisecond
)

// updateFetchers starts and stops fetchers so that there is one for each leader. Running fetchers
// reconnect, because their partitions may have changed.
func (b *Broker) updateFetchers(leaders map[int32]bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, f := range b.fetchers {
		if !leaders[id] {
			f.cancel()
			delete(b.fetchers, id)
		}
		f.interrupt()
	}
	for id := range leaders {
		if b.fetchers[id] != nil || b.runCtx.Err() != nil {
			continue
		}
		ctx, cancel := context.WithCancel(b.runCtx)
		f := &fetcher{leader: id, cancel: cancel}
		b.fetchers[id] = f
		b.wg.Go(func() { b.fetchLoop(ctx, f) })
	}
}

// interruptFetchers aborts all fetches in flight.
func (b *Broker) interruptFetchers() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range b.fetchers {
		f.interrupt()
	}
}

// interrupt aborts the fetch in flight by closing the connection.
func (f *fetcher) interrupt() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conn != nil {
		_ = f.conn.Close()
		f.conn = nil
	}
}

// fetchLoop fetches from the leader until ctx is done, and backs off after errors.
func (b *Broker) fetchLoop(ctx context.Context, f *fetcher) {
	for loggedDiskFull := false; ctx.Err() == nil; {
		if err := b.fetchOnce(ctx, f); err != nil {
			f.interrupt()
			pause := fetchBackoff
			if errors.Is(err, kerr.KafkaStorageError) { // the local disk is full
				if !loggedDiskFull {
					b.logger.Error("this node temporarily cannot replicate new messages", "leader", f.leader, "err", err)
				}
				pause, loggedDiskFull = durable.RetryGap, true
			}
			_ = task.Sleep(ctx, pause)
		}
	}
	f.interrupt()
}

// connectToLeader returns the fetcher's connection. If there is none, it dials the leader and
// starts a new fetch session.
func (b *Broker) connectToLeader(ctx context.Context, f *fetcher) (*peer.Conn, error) {
	f.mu.Lock()
	c := f.conn
	f.mu.Unlock()
	if c != nil {
		return c, nil
	}
	ctx, cancel := context.WithTimeout(ctx, b.opts.Session)
	defer cancel()
	c, err := b.port.Dial(ctx, f.leader, "")
	if err != nil {
		return nil, err
	}
	// Set the read and send timeouts. A read must outlast the leader's long poll.
	c.Patience(fetchMaxWait+b.opts.Session, peer.SendTimeout)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conn, f.session = c, newFollowerSession()
	return c, nil
}

// fetchOnce sends one fetch request and processes the response.
func (b *Broker) fetchOnce(ctx context.Context, f *fetcher) error {
	c, err := b.connectToLeader(ctx, f)
	if err != nil {
		return err
	}
	_, epoch := b.metadata()
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaState.ID, req.ReplicaState.Epoch = fetchVersion, b.cfg.Node, epoch
	req.MaxWaitMillis, req.MinBytes = int32(fetchMaxWait.Milliseconds()), 1
	session := f.session // startLogReset may force a new connection and session
	for _, r := range b.allReplicas() {
		if epoch, needed := r.needsLogReset(f.leader); needed {
			b.startLogReset(ctx, f, r, epoch)
		}
		p, ok := r.buildFetchPartition(f.leader)
		if !ok {
			continue
		}
		if r.requiresFlush() && r.log.Flushed() < r.log.End() { // the fetch would acknowledge an unflushed tail from an earlier epoch
			r.flush()
			if r.log.Flushed() < r.log.End() {
				continue
			}
		}
		session.addPartition(req, r.partitionKey, &p)
	}
	session.finishRequest(req)
	f.body = req.AppendTo(f.body[:0])
	if err := c.Send(MsgFetch, f.body); err != nil {
		return err
	}
	_, body, err := c.Borrow(peer.Only(MsgFetched, maxFetchResponseBytes))
	if err != nil {
		return err
	}
	resp, err := decodeFetchResponse(body)
	if err != nil {
		return err
	}
	needReset, err := b.processFetchResponse(resp, session)
	for _, r := range needReset {
		b.startLogReset(ctx, f, r, session.parts[r.partitionKey].CurrentLeaderEpoch)
	}
	return err
}

func decodeFetchResponse(body []byte) (resp *kmsg.FetchResponse, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: cannot decode the response: %v", peer.ErrProtocol, p)
		}
	}()
	resp = kmsg.NewPtrFetchResponse()
	resp.Version = fetchVersion
	if err := resp.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("%w: %w", peer.ErrProtocol, err)
	}
	return resp, nil
}

// needsLogReset reports whether the replica must be reset to the given leader's log start, and
// returns the leader epoch.
func (r *replica) needsLogReset(leader int32) (epoch int32, needed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.LeaderEpoch, r.endsBeforeStart && !r.isLeader && !r.closed && r.state.Leader == leader
}

// requiresFlush reports whether the replica must flush records before it acknowledges them.
func (r *replica) requiresFlush() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.flushBeforeAck
}

// buildFetchPartition returns the replica's entry for a fetch request. It returns false if the
// replica does not follow the given leader, or cannot fetch now.
func (r *replica) buildFetchPartition(leader int32) (kmsg.FetchRequestTopicPartition, bool) {
	p := kmsg.NewFetchRequestTopicPartition()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isLeader || r.closed || r.rebuilding || r.endsBeforeStart || r.resetEpoch == r.state.LeaderEpoch || r.index == nil ||
		r.state.Leader != leader {
		return p, false
	}
	p.Partition, p.CurrentLeaderEpoch, p.PartitionMaxBytes = r.partition, r.state.LeaderEpoch, math.MaxInt32
	p.FetchOffset, p.LogStartOffset, p.HighWatermark = r.index.LogEnd(), r.index.LogStart(), r.highWatermark
	p.LastFetchedEpoch = -1
	if p.FetchOffset > 0 { // the epoch is known even if all records were deleted
		p.LastFetchedEpoch = r.index.EpochAt(p.FetchOffset - 1)
	}
	return p, true
}

// partitionError is a partition-level error code in a fetch response.
type partitionError struct{ code int16 }

// Error implements error.
func (e partitionError) Error() string { return fmt.Sprint(kerr.ErrorForCode(e.code)) }

// processFetchResponse processes every partition of a response. It then flushes the logs that
// require it, because the next fetch acknowledges their new records. It returns the replicas that
// must reset their logs.
func (b *Broker) processFetchResponse(resp *kmsg.FetchResponse, session *followerSession) (needReset []*replica, lastErr error) {
	var needFlush []*replica
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			k := partitionKey{t.TopicID, p.Partition}
			requested, r := session.parts[k], b.replica(k)
			if requested == nil || r == nil {
				continue
			}
			appended, err := r.processPartitionData(p, requested.CurrentLeaderEpoch)
			switch {
			case errors.Is(err, errNeedsLogReset):
				needReset = append(needReset, r)
			case err != nil:
				lastErr = err
			}
			if appended && r.requiresFlush() {
				needFlush = append(needFlush, r)
			}
		}
	}
	b.flushQueue.flushAll(needFlush)
	return needReset, lastErr
}

// processPartitionData applies one partition of a fetch response. It either truncates a divergent
// log, or appends the batches and adopts the leader's log start offset and high watermark. It
// discards a response from an earlier leader epoch, which fences the old leader. It reports whether
// the log has grown.
func (r *replica) processPartitionData(p *kmsg.FetchResponseTopicPartition, epoch int32) (appended bool, err error) {
	r.writeLock <- struct{}{}
	defer func() { <-r.writeLock }()
	r.mu.Lock()
	stale := r.isLeader || r.closed || r.state.LeaderEpoch != epoch
	part := r.index
	r.mu.Unlock()
	switch {
	case stale:
		return false, nil
	case p.DivergingEpoch.EndOffset >= 0:
		return false, r.truncateDivergentSuffix(p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset)
	case p.ErrorCode == kerr.OffsetOutOfRange.Code:
		return false, errNeedsLogReset
	case p.ErrorCode != 0:
		return false, partitionError{p.ErrorCode}
	}
	diskFullErr := r.b.checkDiskSpace() // a full disk skips the append, but must not prevent the deletion of old records
	if diskFullErr == nil {
		if appended, err = r.appendAsFollower(p.RecordBatches, part, epoch); errors.Is(err, commitlog.ErrRefused) {
			diskFullErr = r.b.onAppendRejected(err)
		} else if err != nil {
			return appended, err
		}
	}
	if p.LogStartOffset > part.LogStart() {
		if err := r.advanceLogStartOffset(min(p.LogStartOffset, part.LogEnd())); err != nil {
			return appended, err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if highWatermark := min(p.HighWatermark, part.LogEnd()); highWatermark > r.highWatermark {
		r.setHighWatermark(highWatermark)
		r.consumerWaiters.Notify()
	}
	if r.highWatermark >= p.HighWatermark { // the current leader's high watermark supersedes any from before a truncation
		r.priorHighWatermark = 0
	}
	if diskFullErr != nil && len(p.RecordBatches) > 0 {
		return appended, diskFullErr
	}
	return appended, nil
}

// appendAsFollower appends fetched batches, stopping at the first invalid one. It uses a single
// write, because a follower spends most of its time in system calls. It reports whether the log has
// grown. The caller holds writeLock.
func (r *replica) appendAsFollower(batches []byte, part *partitions.Index, epoch int32) (appended bool, batchErr error) {
	buf := r.b.getFrameBuffer()
	for start, end := part.LogStart(), part.LogEnd(); len(batches) > 0; {
		batch := batches[:partitions.BatchSize(batches)]
		var header partitions.BatchHeader
		if header, batchErr = validateNextBatch(batch, start, end, epoch); batchErr != nil {
			break
		}
		buf.addBatch(part, end, header.LeaderEpoch, batch)
		batches, end = batches[len(batch):], end+int64(header.LastOffsetDelta)+1
	}
	n, err := r.appendFrames(buf)
	if err != nil && !errors.Is(err, commitlog.ErrRefused) {
		r.b.failDisk("write a partition's log", err)
	}
	return n > 0, cmp.Or(err, batchErr)
}

// validateNextBatch checks that a batch from the leader of the given epoch can be appended to a log
// with the offsets [start, end).
func validateNextBatch(batch []byte, start, end int64, epoch int32) (partitions.BatchHeader, error) {
	header, err := partitions.ParseBatch(batch)
	switch {
	case len(batch) == 0:
		return header, fmt.Errorf("%w: the leader sent a truncated record batch", peer.ErrProtocol)
	case err != nil:
		return header, fmt.Errorf("%w: the leader sent a bad batch: %w", peer.ErrProtocol, err)
	case header.BaseOffset < end && start == end:
		return header, errNeedsLogReset // the local log starts in the middle of the batch
	case header.BaseOffset != end:
		return header, fmt.Errorf("%w: the leader sent a batch at offset %d (want %d)", peer.ErrProtocol, header.BaseOffset, end)
	case header.LeaderEpoch > epoch:
		return header, fmt.Errorf("%w: the leader of epoch %d sent a batch of epoch %d",
			peer.ErrProtocol, epoch, header.LeaderEpoch)
	}
	return header, nil
}
