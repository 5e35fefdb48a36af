// The fault that freezes a process, and the measurement that it stood still.

package local

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/internal/osproc"
)

// freezeTime bounds the wait for a process to stand still after SIGSTOP: a thread may be in a
// system call that it has to finish.
const freezeTime = 5 * time.Second

// freeze is one time in which a node is stopped, by one pause or by several that overlap.
type freeze struct {
	switches int64   // how often its threads had been taken off a processor when it stood still
	watched  bool    // switches could be counted
	last     *string // its motion when it was killed; nil: it was not
}

// stop stops the process with its group, unless it is frozen. It is no hit if the process ends.
func (p *process) stop(ctx context.Context) (hit bool, err error) {
	if p.freeze != nil {
		return true, nil
	}
	if err := freezeGroup(p.PID); err != nil {
		return false, p.unlessGone(err)
	}
	for end := time.Now().Add(freezeTime); time.Now().Before(end); <-time.After(pollTime) { // after that, motion tells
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
	p.freeze = new(freeze)
	p.freeze.switches, p.freeze.watched = osproc.Switches(p.PID)
	return true, nil
}

// motion says why the frozen process did not stand still so far; "" if it did.
func (p *process) motion() string {
	f := p.freeze
	switch {
	case f == nil:
		return "was not frozen"
	case f.last != nil:
		return *f.last
	case p.Over():
		return "exited while it should have been frozen: " + p.Exit.String()
	}
	if stopped, known := osproc.Stopped(p.PID); known && !stopped {
		return "was not frozen"
	}
	if ran, ok := osproc.Switches(p.PID); f.watched && ok && ran != f.switches {
		return fmt.Sprintf("ran %d times while it should have been frozen", ran-f.switches)
	}
	return ""
}
