package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/assay-project/assay/internal/process/osproc"
)

// watchdog monitors the child process that runs a simulation, and asks it to stop when the context
// is canceled. It aborts the child if it does not stop in time, or if its virtual time does not
// advance for the real-time duration Request.Stall. Read abortErr, abandoned and busyLoop only
// after stop has returned.
type watchdog struct {
	quit     chan struct{}
	done     chan struct{}
	abortErr error // why the child was aborted

	abandoned bool // the child was killed on cancellation (Request.Abandon)
	busyLoop  bool // the child used Request.Stall of CPU time at one virtual instant
}

func (w *watchdog) stop() {
	close(w.quit)
	<-w.done
}

func (p *childProcess) startWatchdog(ctx context.Context, req Request) *watchdog {
	w := &watchdog{quit: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(w.done)
		ticker := time.NewTicker(req.Stall / pollsPerStallTimeout)
		defer ticker.Stop()
		detector := stallDetector{pid: p.PID(), lastVirtualTime: -1, timeout: req.Stall}
		stop, grace := ctx.Done(), (<-chan time.Time)(nil)
		for w.abortErr == nil {
			select {
			case <-w.quit:
				return
			case <-stop:
				if req.Abandon {
					w.abandoned = true
					p.Kill()
					return
				}
				stop, grace = nil, time.After(stopGrace)
				_ = p.stdin.Close()
			case <-grace:
				w.abortErr = fmt.Errorf("the simulation did not stop within %v of being asked to", stopGrace)
			case <-ticker.C:
				if now := p.virtualTime(); detector.poll(now) {
					cpuUsed, _ := osproc.CPUTime(p.PID())
					w.busyLoop = cpuUsed-detector.cpuAtLastProgress >= req.Stall
					w.abortErr = fmt.Errorf("virtual time has been stuck at %v for %v: a goroutine is looping, "+
						"or is blocked on something outside the simulation; "+
						"goroutine stacks are on standard error", time.Duration(now), req.Stall)
				}
			}
		}
		p.Dump()
		select {
		case <-w.quit:
		case <-time.After(stackDumpTimeout):
			p.Kill()
		}
	}()
	return w
}

// stallDetector detects that virtual time has stopped advancing. It counts polls instead of wall
// time, so a suspended machine does not look like a stall. Neither does an overloaded machine, on
// which the child is runnable but gets little CPU time.
type stallDetector struct {
	pid               int
	timeout           time.Duration
	lastVirtualTime   int64
	stalledPolls      int           // polls since virtual time last advanced
	cpuAtLastProgress time.Duration // the child's CPU time when virtual time last advanced
}

// poll records the child's virtual time and total CPU time, and reports whether the child has
// stalled. Call it every timeout/pollsPerStallTimeout.
func (s *stallDetector) poll(virtualTime int64) bool {
	cpuUsed, known := osproc.CPUTime(s.pid)
	if virtualTime != s.lastVirtualTime {
		s.lastVirtualTime, s.stalledPolls, s.cpuAtLastProgress = virtualTime, 0, cpuUsed
		return false
	}
	s.stalledPolls++
	stalledFor := time.Duration(s.stalledPolls) * s.timeout / pollsPerStallTimeout
	if !known {
		return stalledFor > 3*s.timeout
	}
	return stalledFor > s.timeout && !isCPUStarved(osproc.Runnable(s.pid), cpuUsed-s.cpuAtLastProgress, stalledFor, s.timeout)
}

// isCPUStarved reports whether a child that has used cpuUsed since virtual time last advanced may
// still make progress. A deadlocked child uses almost no CPU time, and a spinning child uses all
// that it can get. One with a low priority may get none at all, but it is runnable.
func isCPUStarved(runnable bool, cpuUsed, stalledFor, timeout time.Duration) bool {
	const idleCPUDivisor = 300 // a blocked process runs for less than 1/300 of the time
	blocked := !runnable && cpuUsed <= stalledFor/idleCPUDivisor
	spinning := cpuUsed >= timeout
	return !blocked && !spinning && stalledFor < 20*timeout
}
