package target

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// FS is the disk of a simulated node: one directory without subdirectories. A power loss destroys
// its unsynced bytes and entries.
type FS = vfs.FS

// File is an open file of an FS.
type File = vfs.File

// Dir returns a directory of this machine as an FS, and creates it if it is missing. With it, the
// same code runs in a simulation and on a real disk.
func Dir(path string) (FS, error) { return vfs.OS(path) }

// SimNode describes how a node runs in a simulation: inside this process, in virtual time. The node
// must access the clock, disk and network only through World. It must not hold a mutex while it
// waits, and must sleep in retry loops, because virtual time does not advance while a goroutine
// spins or waits for a mutex.
type SimNode struct {
	// Start starts a node. An error means that the node failed to start, like a process that exits.
	Start func(ctx context.Context, w World) (Node, error)
	// Log reports whether a file belongs to the node's log. The corrupt fault flips bits only in
	// log files, and corrupt/state deletes one of the other files. If Log is nil, every file is a
	// log file.
	Log func(file string) bool
	// Messages lists the message types, from harness.MessageKinds, that Split recognizes. It may be
	// nil.
	Messages []string
	// Split returns the Splitter for a new connection to a port. It may be nil.
	Split func(port string) Splitter
	// WaitsForRoom reports whether a node that exited with this failure should instead have waited
	// for free disk space. If so, the exit counts as a panic. If WaitsForRoom is nil, a node may
	// exit when its disk is full.
	WaitsForRoom func(failure string) bool
	// Flushes means that a node fsyncs its log files on a clean shutdown. Leaving one unsynced on a
	// healthy disk then counts as a panic, because otherwise only a well-timed power loss would
	// expose the bug.
	Flushes bool
	// WallClock means that a node takes its timestamps from World.Now, which the clock fault
	// requires.
	WallClock bool
}

// Splitter finds the message boundaries in the byte stream of one connection. It must not block or
// retain the bytes.
type Splitter interface {
	// Split receives the bytes that one side writes, in order. client is true for the side that
	// dialed. Split calls emit for every message whose type becomes known from these bytes. at is
	// the index in p at which the message starts, and is negative if the message started in an
	// earlier call.
	Split(client bool, p []byte, emit func(at int, kind string))
}

// World is a simulated node's only interface to its environment: disk, network, clock and
// randomness.
type World struct {
	Node   harness.NodeID
	Addr   func(n harness.NodeID, port string) string // where each node listens
	FS     FS
	Listen func(network, address string) (net.Listener, error)
	Dial   DialFunc
	Rand   *rand.Rand // for this node only
	Logger *slog.Logger
	// Events emits an event to the node's event log, and fills in the time and the node. It does
	// not block, and is safe for concurrent use. It is nil if events are not recorded.
	Events func(e histories.NodeEvent)
	// Now reads the node's wall clock, which may jump. Package time provides the node's monotonic
	// clock.
	Now func() time.Time
}

// Node is a node that runs in a simulation.
type Node interface {
	// Stop shuts the node down, like SIGTERM.
	Stop(ctx context.Context) error
	// Failed returns a channel that is closed when the node exits on its own, for example after a
	// disk error. It returns nil if the node never does.
	Failed() <-chan struct{}
	// Failure returns the reason why the node exited on its own.
	Failure() string
}

// Causer reports why a node exited or failed to start. A Node may implement it, and so may an error
// from SimNode.Start. The default cause is histories.CauseOther.
type Causer interface {
	Cause() histories.Cause
}

// Process describes how a node runs as a process on this machine.
type Process struct {
	Program string   // path; defaults to the running executable
	Args    []string // without the program's name
	Env     []string // "key=value", in addition to PATH and a few other variables of this process
	// Files are written before each start, into the node's own directory. That is also its working
	// directory.
	Files map[string][]byte
	// Initial are files that are written only on an empty disk: at the first start, and after a wipe.
	Initial map[string][]byte
	// Format holds the arguments with which Program formats an empty disk. That command runs to
	// completion after the files are written, and must exit with status 0. If Format is nil, the
	// step is skipped.
	Format []string
	// Prepare is like Format, but runs before this start on a disk that is not empty. It may be nil.
	Prepare []string
	// Config are files that are written before each start into Place.ConfigDir, which is not on the
	// node's disk.
	Config map[string][]byte
	// User is the account that runs the program, by name or as UID[:GID]. It owns the node's
	// directories. If it is empty, or assay does not run as root, assay's own account runs the program.
	User string
	// Writable lists existing paths of this machine that the program may change. In the linux
	// environment, all others are read-only, except the node's own directories.
	Writable []string
	// StopSignal requests a clean shutdown, such as "SIGINT". The default is SIGTERM.
	StopSignal string
	// Logs names the subdirectory of the node's directory to which the program writes its server
	// logs. It is saved with the run, and faults do not affect it. It is empty if the program logs
	// only to stdout and stderr.
	Logs string
	// Log reports whether a file stores messages. file is a slash-separated path relative to the
	// node's directory. The corrupt fault flips bits only in these files. If Log is nil, every file
	// that the node wrote qualifies.
	Log func(file string) bool
}

// Container describes how a node runs in a container. The environment adds its agent to the image,
// which runs the command as User.
type Container struct {
	// Image names an image that is available to the container engine. If it is empty, the image
	// contains only the running executable, as /assay.
	Image string
	// Build returns a build context (a tar with a Dockerfile) for an image. It replaces Image.
	Build func() (io.Reader, error)
	// Command is the command to run. If it is nil, the image's default command runs.
	Command []string
	Env     []string          // "key=value"
	Files   map[string][]byte // by absolute path, written before each start; at most about 95 KB
	Data    string            // absolute path of the node's data; it starts empty, also after a wipe
	// Initial are files that are written only on an empty disk, by absolute path in Data.
	Initial map[string][]byte
	// Format is a complete command line that formats an empty disk, like Process.Format. It may be
	// nil.
	Format []string
	// Prepare is a complete command line, like Process.Prepare. It may be nil.
	Prepare []string
	// User and StopSignal are like those of Process. They default to the image's USER and STOPSIGNAL.
	User, StopSignal string
	// Logs is the absolute path of a directory outside Data to which the program writes its server
	// logs. It is saved with the run. It is empty if the program logs only to stdout and stderr.
	Logs string
	// Log is like Process.Log, with paths relative to Data.
	Log func(file string) bool
	// Checks has functions by the absolute path of a directory in the image. Before any node starts,
	// each gets a copy of its directory on this machine, and can reject the configuration.
	Checks map[string]func(dir string) error
}
