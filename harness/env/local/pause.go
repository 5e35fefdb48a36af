// The pause fault: freezing a process with SIGSTOP, and verifying that it stayed frozen.

package local

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/internal/process/osproc"
)

// freezeTimeout bounds the wait for a process to stop after SIGSTOP. A thread may have to finish a
// system call first.
const freezeTimeout = 5 * time.Second

// freezeState describes one period in which a node is frozen, by one pause or by several
// overlapping ones.
type freezeState struct {
	contextSwitches int64   // total over all threads when the process stopped
	switchesKnown   bool    // contextSwitches is valid
	violationAtKill *string // result of freezeViolation just before a kill; nil if not killed
}

// suspend sends SIGSTOP to the process group, unless it is already frozen. It returns false if the
// process exits instead.
func (p *process) suspend(ctx context.Context) (frozen bool, err error) {
	if p.freeze != nil {
		return true, nil
	}
	if err := freezeGroup(p.PID); err != nil {
		return false, p.ignoreIfExited(err)
	}
	for deadline := time.Now().Add(freezeTimeout); time.Now().Before(deadline); <-time.After(pollInterval) { // freezeViolation detects a timeout
		if stopped, known := osproc.Stopped(p.PID); stopped || !known {
			break
		}
		if ctx.Err() != nil {
			return false, errors.Join(context.Cause(ctx), thawGroup(p.PID))
		}
	}
	if p.Over() {
		return false, nil
	}
	p.freeze = new(freezeState)
	p.freeze.contextSwitches, p.freeze.switchesKnown = osproc.ContextSwitches(p.PID)
	return true, nil
}

// freezeViolation describes how the process has failed to stay frozen, or returns "" if it has
// stayed frozen so far.
func (p *process) freezeViolation() string {
	f := p.freeze
	switch {
	case f == nil:
		return "was not frozen"
	case f.violationAtKill != nil:
		return *f.violationAtKill
	case p.Over():
		return "exited while it should have been frozen: " + p.Exit.String()
	}
	if stopped, known := osproc.Stopped(p.PID); known && !stopped {
		return "was not frozen"
	}
	if switches, ok := osproc.ContextSwitches(p.PID); f.switchesKnown && ok && switches != f.contextSwitches {
		return fmt.Sprintf("ran %d times while it should have been frozen", switches-f.contextSwitches)
	}
	return ""
}
