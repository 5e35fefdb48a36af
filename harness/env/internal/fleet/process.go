// A node's process: waiting for it to listen, pausing it, and recording its exit.

package fleet

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/machine"
)

// Process is one run of a node's program.
type Process struct {
	Log Output
	// Asked means that the exit was requested. It is set before the environment stops the process;
	// an exit without it is unexpected.
	Asked atomic.Bool

	// The environment that starts the process sets the following fields where it can.
	PID   int    // 0 if the ID is meaningless outside the node's namespace
	Blind string // why sync and syncfs calls cannot be intercepted; "" if they can
	// Moved checks whether the process ran during a pause. It returns a description, such as "was
	// not frozen", or "" if the process stayed frozen.
	Moved   func() string
	Explain func(error) error // adds context to the error for an unexpected exit

	// The following fields describe the exit. They are set before End is called, and do not change
	// afterward. Cause names the disk fault that explains the exit, if there is one.
	Exit  machine.ExitStatus
	Cause histories.Cause
	// HasUnseenExit means that Exit lacks the status of a server behind a launch script.
	HasUnseenExit bool
	Lost          error // non-nil if the exit status could not be obtained

	isPreparation bool          // it is a Format or Prepare command
	onExit        func()        // called by End; may be nil
	done          chan struct{} // closed by End
	listened      atomic.Bool   // it has accepted a connection
	stopping      atomic.Bool   // it was sent its stop signal
	timedOut      atomic.Bool   // it had accepted none when its startup timeout expired
	exitTime      time.Time
	activePauses  int // guarded by the node's lock
}

// NewProcess returns a Process in the running state.
func NewProcess() *Process { return &Process{done: make(chan struct{})} }

// End records that the process and all of its children have exited.
func (p *Process) End() {
	p.exitTime = time.Now()
	if p.onExit != nil {
		p.onExit()
	}
	close(p.done)
}

// Over reports whether the process has exited.
func (p *Process) Over() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Await waits for the process to exit.
func (p *Process) Await(ctx context.Context) error {
	select {
	case <-p.done:
		return p.Lost
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// ForegroundHint names the usual reason why a server exits with code 0 while it starts.
const ForegroundHint = "a server must stay in the foreground: remove any option that runs it as a daemon"

// unexpectedExitError describes an unexpected exit, with the exit status and the last log lines.
func (p *Process) unexpectedExitError(id harness.NodeID) error {
	err := fmt.Errorf("node %s: %w with %s: %s", id, harness.ErrNodeExited, p.Exit, p.Log.LastLines())
	if p.Exit == 0 {
		err = fmt.Errorf("%w (%s)", err, ForegroundHint)
	}
	if p.Explain != nil {
		err = p.Explain(err)
	}
	return cmp.Or(p.Lost, err)
}

// blockedPollInterval is how often the wait for a start checks for a stopped disk.
const blockedPollInterval = 250 * time.Millisecond

// backupStartTime is how long a backup gets to start, because nothing shows when it has.
const backupStartTime = 2 * time.Second

// AwaitListening waits until a node accepts a connection, its startup timeout expires, or a stopped disk
// blocks it: see Disks.BlocksStart. disks may be nil. The timeout is not an error, because recovery may take
// long. If ctx is canceled first, it returns the cause.
func AwaitListening(ctx context.Context, s *target.System, n harness.NodeID, disks *Disks, dial func(context.Context) (net.Conn, error)) error {
	dialCtx, cancel := context.WithTimeout(ctx, cmp.Or(s.StartTime, ListenTimeout))
	defer cancel()
	poll := time.NewTicker(blockedPollInterval)
	defer poll.Stop()
	for begin := time.Now(); ; {
		if conn, err := dial(dialCtx); err == nil {
			return conn.Close()
		}
		select {
		case <-poll.C:
			if disks != nil && disks.BlocksStart(dialCtx, n) {
				return nil
			}
			if s.IsBackup != nil && time.Since(begin) >= backupStartTime && s.IsBackup(dialCtx, n) {
				return nil
			}
		case <-time.After(2*time.Millisecond + time.Since(begin)/50): // back off to leave the CPU to a slow node
		case <-dialCtx.Done():
			return context.Cause(ctx)
		}
	}
}

// DoFunc sends a request to the machine of a node.
type DoFunc func(ctx context.Context, n harness.NodeID, req machine.Request) (machine.Reply, error)

// WithLockFunc calls fn with a node's lock held.
type WithLockFunc func(ctx context.Context, n harness.NodeID, fn func(context.Context) error) error

// Freeze implements harness.Pauser by sending SIGSTOP to all of a node's processes. Their timers do
// not fire, but the kernel still handles their connections. The effect counts the milliseconds for
// which they were frozen. It has no effect on a node that is down. currentProcess is called with
// the node's lock held.
func Freeze(ctx context.Context, id harness.NodeID, withLock WithLockFunc, do DoFunc, currentProcess func() *Process) (harness.Undo, error) {
	var p *Process // nil: there was nothing to pause
	err := withLock(ctx, id, func(ctx context.Context) error {
		r, err := do(ctx, id, machine.Request{Op: machine.OpFreeze})
		if r.Hit {
			p = currentProcess()
			p.activePauses++
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("pause node %s: %w", id, err)
	}
	begin := time.Now()
	return func(ctx context.Context) (effect harness.Effect, err error) {
		if p == nil {
			return effect, nil
		}
		err = withLock(ctx, id, func(ctx context.Context) error {
			effect, err = p.thaw(ctx, id, do, begin)
			return err
		})
		return effect, err
	}, nil
}

// thaw ends one pause, and resumes the process unless another pause is still active.
func (p *Process) thaw(ctx context.Context, id harness.NodeID, do DoFunc, begin time.Time) (harness.Effect, error) {
	end, suffix, violation := time.Now(), "", ""
	if p.Moved != nil {
		violation = p.Moved()
	}
	switch {
	case p.Over():
		end, suffix = p.exitTime, " until it was killed"
	case p.activePauses == 1:
		r, err := do(ctx, id, machine.Request{Op: machine.OpThaw})
		if err != nil {
			return harness.Effect{}, fmt.Errorf("resume node %s: %w", id, err)
		}
		if !r.Hit {
			violation = cmp.Or(violation, "was not frozen")
		}
	}
	p.activePauses--
	if violation != "" {
		return harness.Effect{Text: fmt.Sprintf("%s %s", id, violation)}, nil
	}
	elapsed := end.Sub(begin)
	return harness.Effect{
		Count: max(1, elapsed.Milliseconds()),
		Text:  fmt.Sprintf("%s frozen for %v%s", id, elapsed.Round(time.Millisecond), suffix),
	}, nil
}
