package harness

import (
	"context"
	"time"
)

// StateLoser deletes a node's metadata files, such as its Raft vote, and keeps its log.
type StateLoser interface {
	// LoseState deletes one such file of a node that is down. pick is the only source of
	// randomness. The effect counts the deleted files, and is 0 if the node is running or has no
	// such file.
	LoseState(ctx context.Context, n NodeID, pick uint64) (Effect, error)
}

// Disks injects disk faults: fsync errors, full disks, corruption and latency.
type Disks interface {
	// FailSync makes every fsync on n fail until the Undo is called.
	FailSync(ctx context.Context, n NodeID) (Undo, error)
	// Fill leaves n without free disk space until the Undo is called.
	Fill(ctx context.Context, n NodeID) (Undo, error)
	// Corrupt flips bits in the log of n. The random value pick selects a closed segment or the
	// active one. If n is down, Corrupt may truncate the log instead.
	Corrupt(ctx context.Context, n NodeID, pick uint64) (Effect, error)
	// SlowDisk delays each sync on n by a time between minDelay and maxDelay, and each write by a
	// fraction of that. Short delays are more frequent than long ones. The effect counts the
	// delayed operations.
	SlowDisk(ctx context.Context, n NodeID, minDelay, maxDelay time.Duration) (Undo, error)
}

// SimulatedDisks injects the disk faults that only a simulation supports.
type SimulatedDisks interface {
	// FailReads makes a fraction (0..1) of the reads on n fail with an I/O error. No data is lost.
	// The effect counts the failed reads.
	FailReads(ctx context.Context, n NodeID, fraction float64) (Undo, error)
	// HangDisk blocks each sync on n until the heal, without an error. Reads and writes still use
	// the page cache. The effect counts the syncs.
	HangDisk(ctx context.Context, n NodeID) (Undo, error)
	// PauseWriting is Pauser.Pause during a disk write, which completes shortly after the heal. The
	// writer sees no timeout meanwhile, although the node's timers keep running. A deposed leader
	// may therefore resume as if it were still leader.
	PauseWriting(ctx context.Context, n NodeID) (Undo, error)
	// Backup copies the disk of a stopped node, and returns a function that restores the copy. Its
	// effect counts the files: 0 if the node was running at either call, or was wiped between them.
	Backup(ctx context.Context, n NodeID) (restore Undo, err error)
}
