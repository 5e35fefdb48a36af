// Package machine runs one unmodified Linux program on a disk that can lose power
// (internal/powerfs). The program and its children run in their own namespaces under a small init
// process, so they exit together.
//
// It does not set up networking. The caller needs CAP_SYS_ADMIN, and must dispatch the command
// `agent init` to Init. On systems other than Linux, only the types are defined.
package machine

import (
	"fmt"
	"syscall"

	"github.com/assay-project/assay/internal/powerfs"
)

// CmdInit is the command of the agent that runs Init.
const CmdInit = "init"

// Op is something that can be done to a machine.
type Op string

// Ops of a machine. Those that strike the program do nothing if it does not run: see Reply.Hit.
const (
	OpStart   Op = "start"   // writes Spec's files, and starts its program
	OpWait    Op = "wait"    // returns when the program that was started last has ended
	OpTerm    Op = "term"    // SIGTERM to the program; does not wait
	OpKill    Op = "kill"    // SIGKILL to all processes; the disk keeps what was not synced
	OpFreeze  Op = "freeze"  // SIGSTOP to all processes
	OpThaw    Op = "thaw"    // SIGCONT; a hit if the program stood still until now
	OpPower   Op = "power"   // OpKill, and the disk loses what Seed draws of what was not synced
	OpWipe    Op = "wipe"    // OpKill, and the disk is emptied; Reply.Files were on it
	OpFaults  Op = "faults"  // replaces the lasting faults of the disk
	OpFiles   Op = "files"   // lists the files
	OpCorrupt Op = "corrupt" // flips bits of the file Path, if that is still there
)

// Request asks for one op. It can be sent as JSON.
type Request struct {
	Op     Op
	Spec   Spec           `json:",omitzero"`
	Faults powerfs.Faults `json:",omitzero"`
	Path   string         `json:",omitzero"`
	Seed   uint64         `json:",omitzero"`
}

// Spec says what a machine runs.
type Spec struct {
	Program string // a path, or a name in the PATH
	Args    []string
	Env     []string          // all of it
	Files   map[string][]byte // by path on the disk; durable before the start
	Links   map[string]string // symbolic links, likewise
	Mount   string            // where the program sees the disk; empty: where its files are kept
	Dir     string            // the working directory; empty: the disk
	Output  string            // the file to which its output is appended; empty: that of the caller
	Host    string            // its host name; empty: that of the caller
	Hosts   string            // the file that it sees as /etc/hosts; empty: that of the caller
	// UID and GID are what the program sees as its own, in a user namespace of its own. With UID 0,
	// it has those of the caller.
	UID, GID int
	// Settle: what the program has written is durable when it has ended.
	Settle bool
}

// Reply is the result of an op.
type Reply struct {
	Hit  bool `json:",omitzero"` // the program ran, and the op has struck it
	Exit Exit `json:",omitzero"` // of OpWait
	// Blind, of OpStart, is why the disk does not hear of the program's calls of sync(2) and
	// syncfs(2). Empty: it does.
	Blind    string           `json:",omitzero"`
	Counters powerfs.Counters // after any op; SyncAlls counts only the program's own calls
	Loss     powerfs.Loss     `json:",omitzero"`
	Files    []powerfs.File   `json:",omitzero"`
	Flip     powerfs.Flip     `json:",omitzero"`
}

// Exit is the exit code of a program, or 128 and the number of the signal that ended it.
type Exit int

// Killed is the Exit after SIGKILL.
const Killed = signalled + 9

const signalled Exit = 128

// ExitOf says how a process has ended.
func ExitOf(status syscall.WaitStatus) Exit {
	if status.Signaled() {
		return signalled + Exit(status.Signal())
	}
	return Exit(status.ExitStatus())
}

// String returns "exit code 3" or "signal: killed".
func (e Exit) String() string {
	if e > signalled && e <= signalled+31 {
		return "signal: " + syscall.Signal(e-signalled).String()
	}
	return fmt.Sprintf("exit code %d", int(e))
}
