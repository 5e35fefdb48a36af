package isr

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/durable"
)

// This file recovers the node's replicas at startup. A log exists if its files do, whether or not
// the offset checkpoint lists it. Other missing files are either rebuilt, or cause the node's logs
// to be treated as possibly incomplete.

// startupState holds the node's identity and the results of recovery.
type startupState struct {
	diskID        string // identifies the disk that holds the replicas
	incarnationID string // identifies this process; a shutdown marker is valid only with the same process's offset checkpoint
	// cleanShutdown is set if the previous process shut down cleanly, or this is the first start.
	cleanShutdown bool
	// possiblyIncomplete is set if a file that is needed to verify the logs is missing or corrupt.
	possiblyIncomplete bool
}

// logsIntact reports whether the disk shows that the replicas have every record that this node
// acknowledged. That is the case after a clean shutdown, and also after a crash if every log was
// flushed before each acknowledgment.
func (b *Broker) logsIntact() bool {
	return !b.startup.possiblyIncomplete &&
		(b.startup.cleanShutdown || !slices.ContainsFunc(b.allReplicas(), func(r *replica) bool { return !r.flushBeforeAck }))
}

// markPossiblyIncomplete records that a replica may lack records that this node acknowledged.
func (b *Broker) markPossiblyIncomplete(k partitionKey, reason string) {
	b.logger.Warn("the log may be missing acknowledged records", "topic", k.topic, "partition", k.partition, "why", reason)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.startup.possiblyIncomplete = true
}

// shutdownFile records whether the last process on this disk shut down cleanly.
var shutdownFile = durable.File{Name: "shutdown", Magic: "ASSAYEND", Most: 64}

const runningMarker = "running"

// cleanShutdownMarker returns the content of shutdownFile after a clean shutdown. Older versions
// omit the incarnation id.
func cleanShutdownMarker(incarnationID string) string {
	return strings.TrimSpace("clean " + incarnationID)
}

// isBrokerFile reports whether a file holds broker or controller state. A disk without such files
// counts as empty.
func isBrokerFile(name string) bool {
	_, isLogFile := parseFilePrefix(name)
	return isLogFile || strings.HasPrefix(name, controllerFilePrefix) ||
		slices.Contains([]string{shutdownFile.Name, shutdownFile.Draft(), offsetCheckpointFile.Name, offsetCheckpointFile.Draft()}, name)
}

// loadStateFile reads shutdownFile or offsetCheckpointFile. damage is set if the file is corrupt,
// or is missing from a disk that is not empty.
func (b *Broker) loadStateFile(f durable.File, emptyDisk bool) (content []byte, damage, err error) {
	content, found, err := f.Load(b.cfg.FS)
	switch {
	case errors.Is(err, durable.ErrDamaged):
		damage, err = err, nil
	case err == nil && !found && !emptyDisk:
		damage = fmt.Errorf("%s is missing", f.Name)
	}
	return content, damage, err
}

// loadReplicas recovers all replicas on the disk. names lists the files that existed before
// startup, and diskID is the local controller's disk id.
func (b *Broker) loadReplicas(names []string, diskID, incarnationID string) error {
	emptyDisk := !slices.ContainsFunc(names, isBrokerFile)
	marker, markerDamage, err := b.loadStateFile(shutdownFile, emptyDisk)
	if err != nil {
		return err
	}
	if err := shutdownFile.Store(b.cfg.FS, []byte(runningMarker)); err != nil {
		return err
	}
	var checkpoint offsetCheckpoint
	data, damage, err := b.loadStateFile(offsetCheckpointFile, emptyDisk)
	if err != nil {
		return err
	}
	if data != nil {
		if err := json.Unmarshal(data, &checkpoint); err != nil {
			damage, checkpoint = fmt.Errorf("%w: %w", durable.ErrDamaged, err), offsetCheckpoint{}
		}
	}
	b.startup = startupState{
		diskID:             cmp.Or(checkpoint.Disk, diskID),
		incarnationID:      incarnationID,
		cleanShutdown:      emptyDisk || markerDamage == nil && string(marker) == cleanShutdownMarker(checkpoint.Run),
		possiblyIncomplete: damage != nil || checkpoint.Doubt,
	}
	logs := make(map[partitionKey]bool) // true if the checkpoint lists the log
	for _, name := range names {
		if k, ok := parseFilePrefix(name); ok {
			logs[k] = false
		}
	}
	switch {
	case damage != nil && len(logs) == 0:
		// The node may have lost replicas. A new disk id keeps the controller from mistaking new,
		// empty replicas for the lost ones.
		b.startup.diskID = b.random.newID().String()
	case damage != nil:
		b.logger.Warn("the offset checkpoint is missing or corrupt: rebuilding it from the log files",
			"file", offsetCheckpointFile.Name, "why", damage, "partitions", len(logs))
	}
	for prefix := range checkpoint.Committed {
		k, ok := parseFilePrefix(prefix)
		if !ok {
			return fmt.Errorf("%w: %s contains an invalid partition name", durable.ErrDamaged, offsetCheckpointFile.Name)
		}
		logs[k] = true
	}
	var group errgroup.Group
	group.SetLimit(recoveryWorkers)
	for _, k := range slices.SortedFunc(maps.Keys(logs), partitionKey.compare) {
		group.Go(func() error {
			err := b.recoverReplica(k, names, &checkpoint, logs[k])
			if damage == nil && !logs[k] && errors.Is(err, commitlog.ErrCorrupt) {
				// A crash interrupted the log's creation or deletion. The metadata will show which.
				b.logger.Warn("the files of an unassigned partition do not form a complete log",
					"files", k.filePrefix()+"*", "err", err)
				b.mu.Lock()
				b.orphans[k] = orphan{incomplete: true}
				b.mu.Unlock()
				return nil
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	b.checkpointOffsets() // a stored high watermark above the log end offset would cover the next append
	return b.Err()
}

// recoveryWorkers is the number of logs that are opened concurrently, to overlap their disk waits.
const recoveryWorkers = 16

// recoverReplica opens a replica and restores its log start offset and high watermark. listed means
// that the checkpoint lists the replica, so its log must exist.
func (b *Broker) recoverReplica(k partitionKey, names []string, checkpoint *offsetCheckpoint, listed bool) error {
	r, err := b.openReplica(k, names, listed)
	if err != nil {
		return err
	}
	if r.index == nil { // the log's creation was interrupted
		b.mu.Lock()
		b.orphans[k] = orphan{}
		b.mu.Unlock()
		return r.log.Close()
	}
	b.mu.Lock()
	b.replicas[k], b.sorted = r, nil
	b.mu.Unlock()
	if start := checkpoint.Starts[k.filePrefix()]; start > 0 {
		if r.index.LogEnd() < start {
			// Begin empties the index, and restarts it at the log start offset.
			r.index.Begin(start)
			r.endsBeforeStart = true
		}
		r.setLogStartOffset(min(start, r.index.LogEnd()))
	}
	r.maybeEmitEmptied()
	// The stored high watermark may exceed the log end offset if a power loss dropped the unflushed
	// tail.
	r.setHighWatermark(min(max(checkpoint.Committed[k.filePrefix()], r.index.Logged()), r.index.LogEnd()))
	return nil
}
