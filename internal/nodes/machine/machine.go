// Package machine runs one unmodified Linux program on a disk that can lose power
// (internal/nodes/powerfs). The program and its children run in their own namespaces under a small init
// process, so they exit together.
//
// It does not set up networking. The caller needs CAP_SYS_ADMIN, and must dispatch the command
// `agent init` to Init. On systems other than Linux, only the types are defined.
package machine

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/assay-project/assay/internal/nodes/powerfs"
)

// CmdInit is the agent subcommand that runs Init.
const CmdInit = "init"

// LastPIDFile is the file in a machine's directory that has the latest process ID which it assigned.
const LastPIDFile = "last-pid"

// NodeDir has the mount points of View.Binds. It exists only in the program's mount namespace. Its path
// is short, because that of a Unix socket has at most 108 bytes.
const NodeDir = "/run/assay-node"

// Op is an operation on a machine.
type Op string

// The operations on a machine. Those that signal the program have no effect if it is not running:
// see Reply.Hit.
const (
	OpStart   Op = "start"   // writes Spec's files, and starts its program
	OpWait    Op = "wait"    // waits for the most recently started program to exit
	OpTerm    Op = "term"    // begins to stop the Service with Spec.StopSignal; does not wait
	OpKill    Op = "kill"    // SIGKILL to all processes; unsynced data survives
	OpFreeze  Op = "freeze"  // SIGSTOP to all processes
	OpThaw    Op = "thaw"    // SIGCONT; sets Reply.Hit if the program was still stopped
	OpPower   Op = "power"   // OpKill, then drops unsynced data at random, based on Seed
	OpWipe    Op = "wipe"    // OpKill, then empties the disk; Reply.Files lists the deleted files
	OpFaults  Op = "faults"  // replaces the disk's sustained faults
	OpFiles   Op = "files"   // lists the files
	OpCorrupt Op = "corrupt" // flips bits in the file at Path, if it still exists
)

// Request describes one operation. It can be sent as JSON.
type Request struct {
	Op     Op
	Spec   Spec           `json:",omitzero"`
	Faults powerfs.Faults `json:",omitzero"`
	Path   string         `json:",omitzero"`
	Seed   uint64         `json:",omitzero"`
	// Timeout is how long the caller waits after OpTerm before it kills the program.
	Timeout time.Duration `json:",omitzero"`
}

// Spec describes the program that a machine runs.
type Spec struct {
	Program string // a path, or a name in the PATH
	Args    []string
	Env     []string          // the complete environment
	Files   map[string][]byte // by path on the disk; durable before the start
	Links   map[string]string // symbolic link targets by path; durable before the start
	Mount   string            // the disk's mount point; defaults to its backing directory
	Dir     string            // working directory; defaults to the mount point
	Output  string            // file to append output to; defaults to the caller's output
	Secrets []string          // masked in Output
	Host    string            // host name; defaults to the caller's
	// UID and GID are the program's IDs in a new user namespace. If UID is 0, the program keeps the
	// caller's IDs.
	UID, GID int
	// User, if not nil, runs the program and owns the disk's root directory. The caller must be root, and
	// UID must be 0. Without CAP_SYS_PTRACE, no write overlaps a slow sync.
	User *Account `json:",omitempty"`
	// StopSignal is the name that the function StopSignal resolves for OpTerm.
	StopSignal string `json:",omitempty"`
	// View, if not nil, protects the caller's files from the program, which then has no capabilities.
	// Mount must be in NodeDir.
	View *View `json:",omitempty"`
	// Config has files by their path in sandbox.ConfigDir. Only a sandbox writes them.
	Config map[string][]byte `json:",omitempty"`
	// Settle syncs the disk after the program exits, so that all of its writes are durable.
	Settle bool
	// Confined withholds from the program the privileges that a container has for the machine's sake.
	// Unless Settle is set, the program is also PID 1, as in a container.
	Confined bool `json:",omitempty"`
}

// View describes the files that a program sees. The caller's are read-only, and the program has its
// own /run, /tmp and /dev.
type View struct {
	// Binds has the caller's files and directories, by their mount points in NodeDir. They are
	// writable, and Spec.User becomes their owner.
	Binds    map[string]string
	Writable []string // the caller's paths that stay writable, without symbolic links
	Sockets  []string // the caller's Unix sockets to hide, for a kernel that cannot deny them all
	Temp     string   // the directory to mount as /tmp; its parent must be the machine's own
	Hosts    string   // the file to mount as /etc/hosts
}

// Reply is the result of an operation.
type Reply struct {
	Hit  bool       `json:",omitzero"` // the program was running, and the operation affected it
	Exit ExitStatus `json:",omitzero"` // set by OpWait
	// Blind is the reason why the program's sync(2) and syncfs(2) calls cannot be intercepted, or
	// empty if they can. It is set by OpStart.
	Blind    string           `json:",omitzero"`
	Counters powerfs.Counters // always set; SyncAlls counts only the program's own calls
	Loss     powerfs.Loss     `json:",omitzero"`
	Files    []powerfs.File   `json:",omitzero"`
	Flip     powerfs.Flip     `json:",omitzero"`
}

// ExitStatus is a program's exit code, or 128 plus the number of the signal that terminated it.
type ExitStatus int

// Killed is the exit status after SIGKILL.
const Killed = signalExitBase + 9

const signalExitBase ExitStatus = 128

// ExitStatusOf converts a wait status.
func ExitStatusOf(status syscall.WaitStatus) ExitStatus {
	if status.Signaled() {
		return signalExitBase + ExitStatus(status.Signal())
	}
	return ExitStatus(status.ExitStatus())
}

// IsCrash reports whether the status stands for SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE or SIGSEGV. No
// clean shutdown ends in that way.
func (e ExitStatus) IsCrash() bool {
	crashes := []syscall.Signal{syscall.SIGILL, syscall.SIGTRAP, syscall.SIGABRT, syscall.SIGBUS, syscall.SIGFPE, syscall.SIGSEGV}
	return slices.Contains(crashes, syscall.Signal(e-signalExitBase))
}

func (e ExitStatus) isSignal() bool { return e > signalExitBase && e <= signalExitBase+31 }

// String returns "exit code 3" or "signal: killed".
func (e ExitStatus) String() string {
	if e.isSignal() {
		return "signal: " + syscall.Signal(e-signalExitBase).String()
	}
	return fmt.Sprintf("exit code %d", int(e))
}
