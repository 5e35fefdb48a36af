package txn

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/coordinator"
	"github.com/assay-project/assay/broker/internal/task"
)

// The bounds of the pause between attempts to write a marker.
const (
	minBackoff = 10 * time.Millisecond
	maxBackoff = 250 * time.Millisecond
)

// markerWarningInterval is the time between two warnings about an undelivered marker.
const markerWarningInterval = 10 * time.Second

// startCompletion stores a decision, and starts to write its markers. The caller holds s.mu.
func (s *shard) startCompletion(e *entry) {
	e.coordinatorEpoch, e.completed = max(e.coordinatorEpoch, s.log.Epoch()), make(chan struct{})
	m := coordinator.Marker{
		ProducerID: e.marker.ID, ProducerEpoch: e.marker.Epoch, CoordinatorEpoch: e.coordinatorEpoch,
		Commit: e.isCommitted(), Bumped: e.bumped,
	}
	partitions, durable := e.partitions, s.save(e)
	task.Wake(s.wake)
	s.c.wg.Go(func() {
		if s.await(s.ctx, durable) == nil && s.deliverMarker(e, m, partitions) == nil {
			s.finishCompletion(e)
		}
	})
}

// deliverMarker retries a marker until all partitions have it. It fails only if the term ends.
func (s *shard) deliverMarker(e *entry, m coordinator.Marker, partitions []Partition) error {
	warnAt := time.Now().Add(markerWarningInterval)
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		if len(partitions) > 0 && time.Now().After(warnAt) {
			warnAt = time.Now().Add(markerWarningInterval)
			s.c.cfg.Logger.Warn("a transaction cannot complete: its marker is undelivered", "transactional.id", e.id,
				"partitions", len(partitions), "topic", partitions[0].Topic, "partition", partitions[0].Index)
		}
		var raiseEpoch bool
		if partitions, raiseEpoch = s.c.sendMarker(s.ctx, m, partitions); len(partitions) == 0 {
			return nil
		}
		if err := task.Sleep(s.ctx, backoff); err != nil {
			return err
		}
		if backoff == maxBackoff {
			partitions = s.c.withoutDeleted(s.ctx, partitions)
		}
		if raiseEpoch {
			m.CoordinatorEpoch++
			if err := s.saveCoordinatorEpoch(e, m.CoordinatorEpoch); err != nil {
				return err
			}
		}
	}
}

func (s *shard) saveCoordinatorEpoch(e *entry, epoch int32) error {
	s.mu.Lock()
	e.coordinatorEpoch = epoch
	durable := s.save(e)
	s.mu.Unlock()
	task.Wake(s.wake)
	return s.await(s.ctx, durable)
}

// finishCompletion ends the prepare phase. It does not wake the writer: the id's next record
// usually replaces this one, and if it is lost, the next coordinator only repeats the markers.
func (s *shard) finishCompletion(e *entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.apply(e, func(t *state) error {
		t.complete()
		return nil
	})
	s.save(e)
	close(e.completed)
}

// sendMarker sends a marker to the leaders of all partitions at once, and returns the partitions
// that still need it. raiseEpoch is true if the next attempt needs a higher coordinator epoch.
func (c *Coordinator) sendMarker(ctx context.Context, m coordinator.Marker, partitions []Partition) (remaining []Partition, raiseEpoch bool) {
	var calls []*call
	var leaders []int32
	for n, p := range partitions {
		if n == 0 || p.Topic != partitions[n-1].Topic { // the lookup of an unknown topic is expensive
			leaders = c.routes.leaders(ctx, p.Topic)
		}
		if int(p.Index) >= len(leaders) || leaders[p.Index] < 0 {
			remaining = append(remaining, p)
			continue
		}
		i := slices.IndexFunc(calls, func(k *call) bool { return k.node == leaders[p.Index] })
		if i < 0 {
			i, calls = len(calls), append(calls, &call{node: leaders[p.Index], request: request{kind: MsgMarkers, marker: m}})
		}
		calls[i].partitions = append(calls[i].partitions, p)
	}
	c.callAll(ctx, calls...)
	for _, k := range calls {
		for i, err := range k.results {
			switch errorCode(err) {
			case 0, kerr.InvalidProducerEpoch.Code: // the partition is past this transaction
				continue
			case kerr.RequestTimedOut.Code:
				raiseEpoch = true
			case kerr.TransactionCoordinatorFenced.Code:
				// A deposed coordinator fails to store the higher epoch. The current one is fenced
				// only if its log has lost records, or by an operator's marker, and must catch up.
				raiseEpoch = true
			}
			remaining = append(remaining, k.partitions[i])
		}
	}
	return remaining, raiseEpoch
}

// withoutDeleted removes the partitions of deleted topics. This node's metadata may be stale, and a
// skipped marker would block consumers forever. So most running nodes must respond, and none of them
// may know the partition.
func (c *Coordinator) withoutDeleted(ctx context.Context, partitions []Partition) []Partition {
	var keep, unknown []Partition
	for _, p := range partitions {
		if c.partitionExists(p) {
			keep = append(keep, p)
		} else {
			unknown = append(unknown, p)
		}
	}
	if len(unknown) == 0 {
		return keep
	}
	var calls []*call
	cluster := c.cfg.Broker.Cluster(ctx)
	for _, node := range cluster.Nodes {
		if !slices.Contains(cluster.Fenced, node.ID) {
			calls = append(calls, &call{node: node.ID, request: request{kind: msgExists, partitions: unknown}})
		}
	}
	c.callAll(ctx, calls...)
	for i, p := range unknown {
		known, denials := false, 0
		for _, k := range calls {
			known = known || k.results[i] == nil
			if errors.Is(k.results[i], kerr.UnknownTopicOrPartition) {
				denials++
			}
		}
		if known || 2*denials <= len(calls) {
			keep = append(keep, p)
		}
	}
	return keep
}
