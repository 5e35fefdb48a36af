package agent

import (
	"path"
	"time"

	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/nodes/powerfs"
)

const (
	// DiskPath is the file with a JSON-encoded Disk. If it exists, the container's entry point
	// (`assay agent run-node`) starts the node on that disk.
	DiskPath = Dir + "/disk.json"
	// backingDir is the subdirectory of the data directory that stores the disk's files. The FUSE
	// mount hides it from the node.
	backingDir = ".assay"
	// MountHelp ends the agent's error if its container cannot mount a Disk. The harness looks for it.
	MountHelp = "disk faults need an engine that runs as root and has /dev/fuse, or --env linux"
)

// LastReplyPath returns the file to which the disk's server (`assay agent run-disk`) writes its final
// DiskReply before it exits. data is Disk.Data.
func LastReplyPath(data string) string { return path.Join(data, backingDir, "reply.json") }

// TreePath returns the directory that has the disk's files while its container is stopped.
func TreePath(data string) string { return path.Join(data, backingDir, powerfs.Tree) }

// IsOwnFile reports whether a file in the data directory is the agent's, and not on the node's disk.
func IsOwnFile(data, file string) bool { return path.Dir(file) == path.Join(data, backingDir) }

// Disk configures a node's fault-injecting FUSE disk. The container needs CAP_SYS_ADMIN and
// /dev/fuse.
type Disk struct {
	Data    string // the data directory, where the disk is mounted
	Options powerfs.Options
	Faults  powerfs.Faults // the faults that are active at startup
	// StopSignal is the signal that the node gets when the agent gets SIGTERM.
	StopSignal string
	// Grace is how long the node may then take to exit, before the agent kills it.
	Grace time.Duration
	// Only, if set, is a request that the agent executes instead of starting the node. This gives
	// access to the disk of a node that is down.
	Only *machine.Request `json:",omitempty"`
}

// DiskReply is the agent's response to a machine.Request. The counters are reset at each start of
// the container.
type DiskReply struct {
	machine.Reply
	Err string `json:",omitempty"`
}
