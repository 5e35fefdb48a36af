// Ends a run before the test binary exits. Package testing panics at the test's deadline, and an
// unhandled signal terminates the process at once. Neither prints the test's log.

package assaytest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/assay-project/assay/internal/output/waits"
	"github.com/assay-project/assay/internal/testing/reprocmd"
)

const (
	// teardownTime is the time that a run gets to heal the faults, stop the cluster and check the
	// history.
	teardownTime = 15 * time.Second
	// reportTime is the time reserved before the test's deadline to report a run that does not stop.
	reportTime = time.Second
	// signalTimeout is how long to wait for a re-raised signal to terminate this process. A process
	// that ignores the signal continues with its tests.
	signalTimeout = 5 * time.Second
)

// These errors are the values of outcome.stopped.
var (
	errDeadline = errors.New("the run was interrupted because the -timeout of go test was about to expire; " +
		"raise it, or shorten the run")
	errStuck    = errors.New("the run had not ended when the -timeout of go test was about to expire")
	errSignaled = errors.New("the run was interrupted by a signal")
)

// stopBeforeDeadline returns a context that ends in time for a run to finish before the test's
// deadline. A simulation has no cluster to remove, so it needs less of a short timeout.
func stopBeforeDeadline(ctx context.Context, t *testing.T, virtual bool) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	deadline, ok := t.Deadline()
	if !ok {
		return ctx, func() { cancel(nil) }
	}
	remaining := time.Until(deadline)
	reserved := remaining / 2
	if virtual {
		reserved = remaining / 4
	}
	timer := time.AfterFunc(remaining-min(teardownTime, reserved), func() { cancel(errDeadline) })
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

// supervise calls run in another goroutine, and prints what it announces. It abandons a run that has
// not returned just before the test's deadline. On Ctrl-C or SIGTERM, it stops the run, prints its
// result, and raises the signal again. If the process is about to die, it prints the seed on standard error.
func supervise(t *testing.T, o *options, seed uint64, run func(context.Context) outcome) outcome {
	t.Helper()
	printSeed := func(event string) {
		fmt.Fprintf(os.Stderr, "assay: %s %s\n  Repeat      %s\n", t.Name(), event, reprocmd.Command(t, seed))
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	announce := func(line string) { fmt.Fprintln(os.Stderr, "assay: "+line) } // a log would appear only later
	done := make(chan outcome, 1)
	go func() {
		out, returned := outcome{err: errors.New("the run ended without a result")}, false
		defer func() {
			if !returned { // a panic, or t.FailNow after a data race in the bubble
				printSeed("was aborted")
			}
			done <- out
		}()
		out, returned = run(waits.WithAnnouncer(ctx, announce)).withHistory(), true
	}()

	var abandon <-chan time.Time
	if deadline, ok := t.Deadline(); ok {
		remaining := time.Until(deadline)
		abandon = time.After(remaining - min(reportTime, remaining/10))
	}
	select {
	case out := <-done:
		return out
	case <-abandon:
		return outcome{stopped: errStuck}
	case s := <-signals:
		printSeed("was interrupted")
		cancel(errSignaled)
		out := outcome{stopped: errSignaled}
		select {
		case out = <-done:
			if out.res != nil {
				fmt.Fprintf(os.Stderr, "assay: %s\n%s\n", t.Name(), failureMessage(t, o, out))
			}
		case <-time.After(teardownTime):
		}
		signal.Stop(signals)
		raise(s)
		return out
	}
}

// raise sends a signal to this process. Parallel runs that are still stopping catch it, and the
// last of them raises it again.
func raise(s os.Signal) {
	if self, err := os.FindProcess(os.Getpid()); err == nil && self.Signal(s) == nil {
		time.Sleep(signalTimeout) // the signal may be delivered asynchronously, to another thread
	}
}
