package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/process/osproc"
)

// supervisedEnv is the environment variable that marks a supervised child process. The child writes
// the run's seed to its supervisor on fd 3, and later cleanExitMarker.
const supervisedEnv = "ASSAY_SUPERVISED"

// cleanExitMarker is the last message of a child that exits normally.
const cleanExitMarker = "end"

// needsSupervisor reports whether a command line must run in a supervised child process. That holds
// for every command that saves runs, unless its flags select the simulation.
//
// Unlike simulations, real-time runs execute in the command's own process. A panic in any goroutine
// would exit without cleanup and with code 2, which has another meaning. A false positive only
// costs an extra process.
func (a *app) needsSupervisor(args []string) bool {
	cmd, _, err := a.rootCommand().Find(args)
	if err != nil || a.supervisor != nil {
		return false
	}
	hasFlag := func(name string) bool { return cmd.Flags().Lookup(name) != nil }
	if takesSpec := hasFlag("env") && hasFlag("set"); takesSpec {
		return a.mayRunInRealTime(args)
	}
	return hasFlag("store")
}

// mayRunInRealTime reports whether the flags of a run may select another environment than the simulation.
func (a *app) mayRunInRealTime(args []string) bool {
	spec := a.parseRunFlagsLeniently(args)
	if mode, _, several := strings.Cut(spec.Mode, ","); several { // a comparison uses the environment of its first mode
		spec = a.parseRunFlagsLeniently(append(slices.Clip(args), "--mode", mode))
	}
	if args[0] == "hunt" { // its --mode and --workload are lists
		spec = a.parseRunFlagsLeniently(args, "mode", "workload")
	}
	return spec.Remote.Compose != "" || slices.ContainsFunc(a.catalog.Environments, func(env experiment.Environment) bool {
		namesEnv := func(arg string) bool { return strings.HasSuffix(arg, env.Name) }
		return !env.Virtual && (env.Name == spec.Env || slices.ContainsFunc(args, namesEnv))
	})
}

// connectToSupervisor opens the pipe to the supervisor, if there is one. Programs that this one starts,
// such as another assay, inherit neither the pipe nor the variable.
func (a *app) connectToSupervisor() {
	if os.Getenv(supervisedEnv) != "" {
		_ = os.Unsetenv(supervisedEnv) // the name is valid
		syscall.CloseOnExec(3)
		a.supervisor = os.NewFile(3, "supervisor")
	}
}

// supervise starts the child process, forwards termination signals to it, and returns its exit
// code. If the child exits without writing cleanExitMarker, as after a panic or an abort, supervise
// calls clean to remove its resources and returns 1.
func (a *app) supervise(child *exec.Cmd, clean func(context.Context) error) int {
	runtime.LockOSThread() // the child dies with the thread that started it
	defer runtime.UnlockOSThread()
	pipeReader, pipeWriter, err := os.Pipe()
	if err != nil {
		a.printError(oneLine(err))
		return 1
	}
	defer pipeReader.Close()
	child.Stdin, child.Stdout, child.Stderr = a.stdin, a.stdout, a.stderr
	child.ExtraFiles = []*os.File{pipeWriter}
	child.Env = append(child.Environ(), supervisedEnv+"=1")
	child.SysProcAttr = osproc.ChildAttr(true) // the child then receives Ctrl-C only once, from the supervisor
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	ignoreSIGPIPE()
	if err := child.Start(); err != nil {
		_ = pipeWriter.Close()
		a.printError(oneLine(err))
		return 1
	}
	_ = pipeWriter.Close() // only the child may keep the write end open
	done := make(chan struct{})
	defer close(done)
	go func() {
		for {
			select {
			case s := <-signals:
				_ = child.Process.Signal(s) // fails if the child has just exited
			case <-done:
				return
			}
		}
	}()
	received, _ := io.ReadAll(pipeReader) // returns when the child exits
	err = child.Wait()
	if bytes.Contains(received, []byte(cleanExitMarker)) {
		return child.ProcessState.ExitCode()
	}
	_, _ = fmt.Sscan(string(received), &a.seed) // the child may have exited before sending its seed
	message := fmt.Sprintf("the run ended early (%v); its cluster was removed and its history was saved", err)
	if err := clean(context.Background()); err != nil {
		message = fmt.Sprintf("the run ended early (%v), and parts of its cluster may be left: %v; %s clean removes them",
			child.ProcessState, oneLine(err), a.programName())
	} else if status, _ := child.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() && status.Signal() == syscall.SIGPIPE {
		return 1 // the reader of the output has seen enough, as with `assay show | head`
	}
	if err := a.printJSONError(child.Args[1:], errors.New(message)); err != nil {
		message += "; and its result could not be written: " + oneLine(err)
	}
	a.printError(message)
	return 1
}

// reexecSupervised runs this binary again with args as a supervised child, and returns the exit
// code.
func (a *app) reexecSupervised(args []string) int {
	self, err := os.Executable()
	if err != nil {
		a.printError(oneLine(err))
		return 1
	}
	child := exec.Command(self, args...)
	return a.supervise(child, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, forcedCleanupTimeout)
		defer cancel()
		var errs []error
		for _, env := range a.catalog.Environments {
			if env.Clean == nil || env.Available != nil && env.Available(ctx) != nil {
				continue
			}
			_, err := env.Clean(ctx, experiment.CleanOptions{PID: child.Process.Pid, Targets: a.catalog.Targets}) // only this child's leftovers
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
}

// exit notifies the supervisor, if any, of a normal exit, and then exits the process.
func (a *app) exit(code int) {
	if err := a.notifySupervisor(cleanExitMarker); err != nil {
		a.printError(oneLine(err))
	}
	os.Exit(code)
}

// notifySupervisor writes a message to the supervisor's pipe. It does nothing if the process is not
// supervised.
func (a *app) notifySupervisor(message string) error {
	if a.supervisor == nil {
		return nil
	}
	if _, err := a.supervisor.WriteString(message); err != nil && !errors.Is(err, syscall.EPIPE) {
		return fmt.Errorf("notifying the supervisor: %w", err)
	}
	return nil
}
