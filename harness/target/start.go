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
	"github.com/assay-project/assay/internal/vfs"
)

// FS is the disk of a simulated node: one directory without subdirectories. A power loss destroys
// its unsynced bytes and entries.
type FS = vfs.FS

// File is an open file of an FS.
type File = vfs.File

// Dir returns a directory of this machine as an FS, and creates it if it is missing. With it, the
// same code runs in a simulation and on a real disk.
func Dir(path string) (FS, error) { return vfs.OS(path) }

// SimNode says how a node runs in a simulation: inside this process, in virtual time. Its code must
// use clock, disk and network only through World. It must not hold a mutex while it waits, and must
// sleep in retry loops: virtual time stands still while a goroutine spins or waits for a mutex.
type SimNode struct {
	// Start starts a node. An error means that the node failed to start, like a process that exits.
	Start func(ctx context.Context, w World) (Node, error)
	// Log reports whether a file belongs to the node's log. The fault corrupt flips bits only
	// there, and corrupt/state deletes one of the others. nil: every file does.
	Log func(file string) bool
	// Messages are the kinds of messages, of harness.MessageKinds, that Split can tell apart. nil:
	// none.
	Messages []string
	// Split returns the Splitter of a new connection to a port; nil: none.
	Split func(port string) Splitter
	// WaitsForRoom reports whether a node that has ended with this failure should have outlasted its
	// full disk. Its end counts as a panic then. nil: a full disk may end a node.
	WaitsForRoom func(failure string) bool
	// Flushes says that a node syncs the files of its Log when it is shut down. If it leaves one
	// unsynced on a sound disk, that counts as a panic: only a power loss in time would show it.
	Flushes bool
	// WallClock says that a node takes its timestamps from World.Now. The clock fault needs that.
	WallClock bool
}

// Splitter finds the messages in the bytes of one connection. It must not block, and must not keep
// the bytes.
type Splitter interface {
	// Split gets the bytes that one side writes, in order. client: it is the side that dialed.
	// Split calls each for every message whose kind these bytes reveal. at is where the message
	// starts, as an index into p. It is negative if the message started in an earlier call.
	Split(client bool, p []byte, each func(at int, kind string))
}

// World is all that a simulated node may use of its environment.
type World struct {
	Node   harness.NodeID
	Addr   func(n harness.NodeID, port string) string // where each node listens
	FS     FS
	Listen func(network, address string) (net.Listener, error)
	Dial   DialFunc
	Rand   *rand.Rand // for this node only
	Logger *slog.Logger
	// Events records an event of the node. It fills in time and node. It does not block, and may be
	// called by several goroutines. nil: events are not recorded.
	Events func(e histories.NodeEvent)
	// Now reads the node's wall clock, which may jump. Package time is its monotonic clock.
	Now func() time.Time
}

// Node is a node that runs in a simulation.
type Node interface {
	// Stop shuts the node down, like SIGTERM.
	Stop(ctx context.Context) error
	// Failed returns a channel that is closed when the node ends by itself, for example after a
	// disk error. nil: it never does.
	Failed() <-chan struct{}
	// Failure returns why the node ended by itself.
	Failure() string
}

// Causer says why a node has ended or cannot start. A Node may implement it, and so may an error of
// SimNode.Start. Without it, the cause is histories.CauseOther.
type Causer interface {
	Cause() histories.Cause
}

// Process says how a node runs as a process on this machine.
type Process struct {
	Program string   // path; empty: the running executable
	Args    []string // without the program's name
	Env     []string // "key=value", in addition to the environment of this process
	// Files are written before each start, into the node's own directory. That is also its working
	// directory.
	Files map[string][]byte
	// Initial are files that are written only on an empty disk: at the first start, and after a wipe.
	Initial map[string][]byte
	// Format are the arguments of a run of Program that prepares an empty disk. It runs to its end
	// after the files are written, and must exit with 0. nil: there is no such step.
	Format []string
	// Logs names a directory in the node's own, into which the program writes its logs. It is kept
	// with the run, and no fault touches it. Empty: the program logs only to its output.
	Logs string
	// Log reports whether a file has messages. file is a path with slashes, from the node's
	// directory. The fault corrupt flips bits only there. nil: every file that the node wrote.
	Log func(file string) bool
}

// Container says how a node runs in a container. The environment adds its agent to the image, and
// runs the command as root.
type Container struct {
	// Image is an image that the container engine has. Empty: an image with only the running
	// executable, as /assay.
	Image string
	// Build returns a build context (a tar with a Dockerfile) for an image. It replaces Image.
	Build func() (io.Reader, error)
	// Command is the command to run; nil: that of the image.
	Command []string
	Env     []string          // "key=value"
	Files   map[string][]byte // by absolute path, written before each start; at most about 95 KB
	Data    string            // absolute path of the node's data; a wipe deletes it
	// Initial are files that are written only on an empty disk, by absolute path in Data.
	Initial map[string][]byte
	// Format is a whole command that prepares an empty disk, like Process.Format. nil: none.
	Format []string
	// Logs is the absolute path of a directory, outside of Data, into which the program writes its
	// logs. It is kept with the run. Empty: the program logs only to its output.
	Logs string
	// Log is Process.Log, for paths from Data.
	Log func(file string) bool
}
