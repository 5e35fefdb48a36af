// Package powerfs is a simulated disk for unmodified Linux programs. It is a FUSE file system that
// loses unsynced data on a power loss, and that can fail, fill up, slow down and flip bits.
//
// Data is written through to ordinary files. For each dirty page, the disk keeps the last durable
// contents, which a power loss restores. Directory and size changes are held in one journal. Memory
// use therefore grows only with unsynced data. The disk never calls a real fsync, so it does not
// survive a power loss of the host.
//
// A page survives in its durable or its newest version, never in an intermediate one. Modes, owners
// and times are durable immediately. O_DIRECT makes nothing durable, as on a drive with a volatile
// cache. There are no extended attributes.
//
// The process that serves a disk must never access its mount: if it were killed during the access,
// it would deadlock waiting for its own response. That process exits if the host file system fails,
// for example because it is full.
package powerfs

import (
	"fmt"
	"os"
	"time"

	"github.com/assay-project/assay/internal/records/disktrace"
)

// Tree is the subdirectory that mirrors the disk's visible contents as ordinary files. Other code
// may read it, but must not modify it while the disk is open.
const Tree = "tree"

// StateFile is the file, beside the Tree, that has the unsynced state of a suspended disk.
const StateFile = "unsynced"

// SyncIoctl is an ioctl on the root directory that stands in for syncfs(2), which never reaches a
// FUSE server. Faults apply to it as to any sync. Call syncfs first, so that the kernel writes back
// the dirty pages of mapped files.
const SyncIoctl = 0xa5<<8 | 1 // _IO(0xa5, 1)

// Options selects a disk's durability guarantees.
type Options struct {
	// POSIX provides only the guarantees of the standard. fsync of a file covers its data and size,
	// and fsync of a directory covers its entries. Any subset of the other changes may survive, and
	// lost pages may read as zeros.
	//
	// Otherwise the disk behaves like ext4 with default options. Directory and size changes survive
	// in order, and a sync that depends on one of them commits them all. fdatasync of an overwrite
	// depends on none. Appended data survives as a prefix. If a file replaces another by rename, or
	// by truncation and close, its data becomes durable with the next journal commit
	// (auto_da_alloc).
	POSIX bool
	// Writeback is the age at which changes become durable without a sync. The ext4 journal commits
	// after at most 5 s. With 0, writeback happens only if more than 256 MiB are dirty.
	Writeback time.Duration
	// Suspends makes Close save the unsynced state for the next Open. Otherwise it becomes durable.
	Suspends bool `json:",omitempty"`
	// TraceDir, if set, receives a file with the records of package disktrace. It must not be on the disk.
	TraceDir string `json:",omitempty"`
}

// Faults are a disk's sustained faults. They persist across mounts, power losses and wipes.
type Faults struct {
	// FailSync makes every sync fail with EIO. As on Linux, its pages then count as clean: no later
	// sync makes them durable, unless they are written again.
	FailSync bool
	// FailMultiPageSync is like FailSync, for the syncs of several pages of one file. The next append writes
	// the last of those pages again, so only such a failure leaves a hole in a log.
	FailMultiPageSync bool `json:",omitzero"`
	// Full simulates a disk without free space. A write stops at a hole or after the file's last
	// sector, and fails with ENOSPC if it has written nothing. Writes to mapped files succeed.
	Full bool
	// Each sync takes between SlowMin and SlowMax longer, and each write a twentieth of that. A sync
	// does not cover the writes of its last quarter.
	SlowMin, SlowMax time.Duration
	// StopAt is a kind of step. After the next such step, all others block until the program is killed or
	// StopAt changes. Writes to mapped files are no steps. A power loss drops all that is not durable.
	StopAt disktrace.Step `json:",omitzero"`
	// WriteRounds makes the disk hold background steps on the way to StopAt. It starts at 1, and increases
	// whenever a write has been acknowledged that was sent after the previous increase.
	WriteRounds int64 `json:",omitzero"`
}

// Stop says where a disk has stopped. The steps have their files' real paths.
type Stop struct {
	After  disktrace.Step
	Before disktrace.Step // the first that was blocked, if any
}

// Counters count the effects of faults since Open.
type Counters struct {
	FailedSyncs  int64
	FailedWrites int64
	SlowedOps    int64
	SyncAlls     int64 // calls of SyncIoctl
	SlowedTime   time.Duration
	Usage        Usage
	Stop         Stop `json:",omitzero"` // set while the running program's disk has stopped

	// DeniedHolds counts the slow syncs whose thread could not be traced. The owner of the HoldFunc sets it.
	DeniedHolds int64 `json:",omitzero"`
}

// Loss describes the data that a power loss destroyed.
type Loss struct {
	UnsyncedBytes int64 // bytes of linked files that were not durable
	LostBytes     int64 // the part of UnsyncedBytes that was lost
	Files         int64 // files with unsynced bytes
	LostEntries   int64 // directory and size changes that were rolled back
	// Dropped has the bytes that each file lost, by its path before the power loss. A file that is no
	// longer at that path counts in full, even if its data was synced. The value is 0 if only a name or
	// a size was rolled back. Unchanged files are omitted.
	Dropped map[string]int64 `json:",omitempty"`
	// Synced has the part of Dropped that was synced, and was lost with an unsynced directory entry.
	// A file that was renamed over another does not count if the other returns, except for later appends.
	Synced map[string]int64 `json:",omitempty"`
}

// File describes a regular file, as a process sees it.
type File struct {
	Path     string // relative to the root
	Size     int64
	Modified time.Time
}

// Flip describes the result of Corrupt: the same bit was flipped in Pages consecutive pages,
// starting with the byte at Offset. Pages is 0 if there was nothing to flip.
type Flip struct {
	Offset int64
	Bit    uint8
	Pages  int
}

const (
	pageSize   = 4 << 10
	sectorSize = 512
	maxRequest = 1 << 20 // bytes in one read or write
)

// MountData returns the options for mount(2) with the type "fuse.assay". fd is /dev/fuse, opened in
// the user namespace of the caller.
func MountData(fd int) string {
	return fmt.Sprintf("fd=%d,rootmode=40000,user_id=%d,group_id=%d,allow_other,default_permissions,max_read=%d",
		fd, os.Getuid(), os.Getgid(), maxRequest)
}
