package isr

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// offsetCheckpoint is the per-partition state that a node stores outside the logs, keyed by file
// prefix. All of it can be rebuilt, so fields that a later version adds can be ignored.
type offsetCheckpoint struct {
	// Committed holds the high watermark of every local replica. A stale value is harmless, because
	// the leader sends the current one.
	Committed map[string]int64 `json:"committed"`
	// Starts holds the log start offsets.
	Starts map[string]int64 `json:"starts"`
	// Disk is the disk id with which the broker registers. It starts as the local controller's disk
	// id, and does not change if that controller's log is discarded.
	Disk string `json:"disk,omitempty"`
	// Run is the incarnation id of the process that wrote the checkpoint.
	Run string `json:"run,omitempty"`
	// Kept lists the orphaned replicas. Older versions delete any replica that is neither here nor
	// in Committed.
	Kept []string `json:"kept,omitempty"`
	// Doubt persists startupState.possiblyIncomplete until the node has registered, because the
	// next process would find the missing files rebuilt.
	Doubt bool `json:"doubt,omitempty"`
}

var offsetCheckpointFile = durable.File{Name: "marks", Magic: "ASSAYMRK", Most: 16 << 20}

// offsetCheckpointInterval is the interval between periodic offset checkpoints.
const offsetCheckpointInterval = 5 * time.Second

func (b *Broker) offsetCheckpointLoop() {
	for range task.Ticks(b.runCtx, nil, offsetCheckpointInterval) {
		b.checkpointOffsets()
	}
}

// checkpointOffsets writes the offset checkpoint if it has changed. It blocks while the disk is
// full.
func (b *Broker) checkpointOffsets() {
	b.checkpointLock <- struct{}{}
	defer func() { <-b.checkpointLock }()
	b.mu.Lock()
	checkpoint := offsetCheckpoint{
		Committed: make(map[string]int64),
		Starts:    make(map[string]int64),
		Disk:      b.startup.diskID,
		Run:       b.startup.incarnationID,
	}
	checkpoint.Doubt = b.startup.possiblyIncomplete && b.brokerEpoch == 0
	for k := range b.orphans {
		checkpoint.Kept = append(checkpoint.Kept, k.filePrefix())
	}
	b.mu.Unlock()
	slices.Sort(checkpoint.Kept)
	for _, r := range b.allReplicas() {
		r.mu.Lock()
		if r.index != nil {
			checkpoint.Committed[r.filePrefix()] = r.highWatermark
			if start := r.index.LogStart(); start > 0 {
				checkpoint.Starts[r.filePrefix()] = start
			}
		}
		r.mu.Unlock()
	}
	data, err := json.Marshal(checkpoint)
	if err != nil || string(data) == b.lastCheckpoint || b.Err() != nil {
		return
	}
	if err := b.storeWithRetry(offsetCheckpointFile, data); vfs.CauseOf(err) != vfs.MediaFailure {
		return // the node is shutting down
	} else if err != nil {
		b.failDisk("write the offset checkpoint", err)
		return
	}
	b.lastCheckpoint = string(data)
}
