package isr

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication/internal/kafkaerr"
	"github.com/assay-project/assay/broker/replication/internal/retention"
)

// If a follower needs records that the leader has already deleted, it resets its log to the
// leader's log start. It takes over the leader's byte position and a snapshot of the state after
// the deleted batches. The two logs are then byte-identical again, and have the same producer
// state. (A Kafka follower loses that producer state, and can append a duplicate batch after it
// becomes leader.)

// Beginning is a follower's request for the leader's log start snapshot. Epoch must be the current
// leader epoch.
type Beginning struct {
	Topic     uuid.UUID `json:"topic"`
	Partition int32     `json:"partition"`
	Epoch     int32     `json:"epoch"`
}

// logStartSnapshot is the response to a Beginning request.
type logStartSnapshot struct {
	At     commitlog.Boundary `json:"at"`
	Offset int64              `json:"offset"` // base offset of the first batch after At
	State  []byte             `json:"state"`  // snapshot of the state machine at At
	Error  string             `json:"error,omitempty"`
}

// validate checks a snapshot before it replaces the local log, which cannot be undone.
func (s *logStartSnapshot) validate(k partitionKey) error {
	m, err := partitions.Load(bytes.NewReader(s.State), k.partition, machineGroups)
	if err != nil {
		return fmt.Errorf("%w: %w", peer.ErrProtocol, err)
	}
	if p := m.Partition(k.topic, k.partition); p == nil || s.Offset < 0 || p.LogEnd() != s.Offset ||
		s.At.Position < 0 || s.At.Ordinal < 0 {
		return fmt.Errorf("%w: the log start (offset %d, position %d) does not match its snapshot",
			peer.ErrProtocol, s.Offset, s.At.Position)
	}
	return nil
}

// errNeedsLogReset means that a follower must reset its log to the leader's log start.
var errNeedsLogReset = errors.New("the log must be reset to the leader's log start offset")

func (b *Broker) handleLogStartRequest(c *peer.Conn, req Beginning) error {
	r := b.replica(partitionKey{req.Topic, req.Partition})
	var resp logStartSnapshot
	err := errors.New("this node does not have the partition")
	if r != nil {
		resp, err = r.snapshotLogStart(req.Epoch)
	}
	if err != nil {
		resp = logStartSnapshot{Error: err.Error()}
	}
	body, err := json.Marshal(resp)
	if err != nil {
		return err
	}
	return c.Send(MsgBeginning, body)
}

// snapshotLogStart returns the leader's state just before the first batch that still has an
// undeleted record.
func (r *replica) snapshotLogStart(epoch int32) (logStartSnapshot, error) {
	r.mu.Lock()
	part, isLeader := r.index, r.isLeader && r.state.LeaderEpoch == epoch
	r.mu.Unlock()
	if !isLeader {
		return logStartSnapshot{}, fmt.Errorf("this node does not lead the partition in epoch %d", epoch)
	}
	start := firstBatchOffset(part)
	at, err := r.log.BoundaryAt(r.positionOf(part, start))
	if err != nil {
		return logStartSnapshot{}, err
	}
	m, err := r.stateAt(at)
	if err != nil {
		return logStartSnapshot{}, err
	}
	old := m.Partition(r.topic, r.partition)
	old.Begin(start) // the log start offset is stored in the offset checkpoint, so replay does not restore it
	if end := old.LogEnd(); end != start {
		return logStartSnapshot{}, fmt.Errorf("the start of the log has moved from offset %d to %d", start, end)
	}
	var state bytes.Buffer
	_, err = m.Image().WriteTo(&state)
	return logStartSnapshot{At: at, Offset: start, State: state.Bytes()}, err
}

// firstBatchOffset returns the base offset of the first batch that still has an undeleted record. A
// partly deleted batch is replicated in full.
func firstBatchOffset(part *partitions.Index) int64 {
	start := part.Logged()
	if e := part.Batches(start, part.LogEnd(), 1); len(e) > 0 {
		return min(start, e[0].BaseOffset)
	}
	return start
}

// maybeRepairLogStart resets a leader's log if it ends before the log start offset, and returns the
// current index. It must precede every append. The caller holds writeLock. The error has a Kafka
// error code.
func (r *replica) maybeRepairLogStart(part *partitions.Index) (*partitions.Index, error) {
	if !r.endsBeforeStart {
		return part, nil
	}
	var state bytes.Buffer
	_, err := r.machine.Image().WriteTo(&state)
	if err == nil {
		err = r.resetLog(logStartSnapshot{At: r.log.Tail(), Offset: part.LogEnd(), State: state.Bytes()})
	}
	if err != nil {
		return nil, kafkaerr.Errorf(kerr.KafkaStorageError, "%v", err)
	}
	return r.index, nil
}

// stateAt rebuilds the state machine as of a log boundary. Of the earlier records, the result
// contains only those that the partition still retains.
func (r *replica) stateAt(at commitlog.Boundary) (*partitions.Machine, error) {
	old := &replica{b: r.b, partitionKey: r.partitionKey, machine: partitions.New(r.partition, machineGroups)}
	if err := r.log.Before(at, old.restoreSnapshot, old.applyFrame); err != nil {
		return nil, err
	}
	r.mu.Lock()
	retained := []partitions.Cargo{{
		Part:       r.index,
		Start:      r.index.LogStart(),
		Compaction: retention.CompactionConfig(r.topicConfigs()),
	}}
	r.mu.Unlock()
	// Carry drops the batches before the boundary, except for the retained records.
	return old.machine, old.machine.Carry(at.Position, retained, retention.CompactionSource(r.log, at.Position))
}

// logStartTimeout limits a log start request. The leader may have to read a segment, and send the
// retained records of a compacted partition.
const logStartTimeout = 10 * time.Second

// startLogReset resets a replica to its leader's log start. It works in the background, so that the
// fetcher's other partitions are not delayed.
func (b *Broker) startLogReset(ctx context.Context, f *fetcher, r *replica, epoch int32) {
	r.mu.Lock()
	busy := r.resetEpoch == epoch
	r.resetEpoch = epoch
	r.mu.Unlock()
	if busy {
		return
	}
	b.wg.Go(func() {
		snapshot, err := b.fetchLogStart(ctx, f.leader, Beginning{r.topic, r.partition, epoch})
		if err == nil {
			err = r.resetFollowerLog(snapshot, epoch)
		}
		if err != nil {
			b.logger.Warn("cannot determine the leader's log start offset yet",
				"topic", r.topic, "partition", r.partition, "leader", f.leader, "err", err)
			pause := fetchBackoff
			if errors.Is(err, commitlog.ErrRefused) {
				pause = logCheckpointInterval
			}
			_ = task.Sleep(ctx, pause)
		}
		r.mu.Lock()
		if r.resetEpoch == epoch {
			r.resetEpoch = 0
		}
		r.mu.Unlock()
		if err == nil {
			f.interrupt() // restart the fetch so that it includes this partition
		}
	})
}

// fetchLogStart requests and validates the leader's log start snapshot.
func (b *Broker) fetchLogStart(ctx context.Context, leader int32, req Beginning) (snapshot logStartSnapshot, err error) {
	ctx, cancel := context.WithTimeout(ctx, logStartTimeout)
	defer cancel()
	c, err := b.port.Dial(ctx, leader, "")
	if err != nil {
		return snapshot, err
	}
	defer b.port.Drop(c)
	body, err := c.Exchange(ctx, Request{Beginning: &req}, MsgBeginning, maxFetchResponseBytes+2*partitions.MaxKept)
	if err != nil {
		return snapshot, err
	}
	if err := peer.DecodeJSON(body, &snapshot); err != nil {
		return snapshot, err
	}
	if snapshot.Error != "" {
		return snapshot, errors.New(snapshot.Error)
	}
	return snapshot, snapshot.validate(partitionKey{req.Topic, req.Partition})
}

// resetFollowerLog installs the leader's snapshot, unless the leader epoch has changed.
func (r *replica) resetFollowerLog(snapshot logStartSnapshot, epoch int32) error {
	r.writeLock <- struct{}{}
	defer func() { <-r.writeLock }()
	r.mu.Lock()
	stale := r.isLeader || r.closed || r.state.LeaderEpoch != epoch
	r.mu.Unlock()
	if stale {
		return nil
	}
	return r.resetLog(snapshot)
}

// resetLog discards the log and restarts it from a snapshot. The caller holds writeLock.
func (r *replica) resetLog(snapshot logStartSnapshot) error {
	r.mu.Lock()
	r.rebuilding = true
	r.truncations++
	part := r.index
	r.mu.Unlock()
	r.b.logger.Info("resetting a log to the leader's log start offset",
		"topic", part.Name, "partition", r.partition, "end", part.LogEnd(), "start", snapshot.Offset)
	err := r.log.Reset(snapshot.At, bytes.NewReader(snapshot.State))
	if errors.Is(err, commitlog.ErrRefused) {
		r.mu.Lock()
		r.rebuilding = false
		r.mu.Unlock()
		return err
	}
	if err == nil {
		err = r.log.Prove(r.flushBeforeAck) // record the flush mode before acknowledging anything in the new log
	}
	if err != nil {
		r.b.failDisk("reset a partition's log", err)
		return err
	}
	if err := r.rebuildIndex(0); err != nil { // the snapshot contains the log start offset
		return err
	}
	r.mu.Lock()
	r.setHighWatermark(snapshot.Offset)
	r.endsBeforeStart = false
	r.maybeEmitEmptied()
	r.mu.Unlock()
	r.b.checkpointOffsets()
	return r.b.Err()
}
