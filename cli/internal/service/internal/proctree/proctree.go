// Package proctree runs a command, and signals it together with its descendants. It needs Unix.
//
// The command gets its own process group. Descendants that leave the group are found by a marker in
// their environment. A watchdog kills the known groups if this process dies first. A process that a
// daemon starts for the command, such as a container, is not a descendant.
package proctree

import (
	"crypto/rand"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/assay-project/assay/internal/process/osproc"
)

// watchdogScript kills the targets in the last line of its input, when that input ends.
const watchdogScript = `while read -r line; do targets=$line; done; for target in $targets; do kill -s KILL -- "$target"; done`

// killTimeout limits the wait for killed processes, which may belong to another user.
const killTimeout = 10 * time.Second

// Tree is a command and its descendants. Its methods are safe for concurrent use.
type Tree struct {
	marker     string
	exited     chan struct{} // closed when the command has exited, and err is set
	err        error
	watchdog   *exec.Cmd
	toWatchdog io.WriteCloser

	mu      sync.Mutex
	targets []int // as for kill(2): PIDs, and negated IDs of process groups
}

// Start starts a command. The caller must call Close.
func Start(cmd *exec.Cmd) (t *Tree, err error) {
	t = &Tree{marker: "ASSAY_PROCESS_TREE=" + rand.Text(), exited: make(chan struct{})}
	t.watchdog = exec.Command("/bin/sh", "-c", watchdogScript)
	t.watchdog.SysProcAttr, cmd.SysProcAttr = newSessionAttr(), newSessionAttr()
	if t.toWatchdog, err = t.watchdog.StdinPipe(); err != nil {
		return nil, err
	}
	if err := t.watchdog.Start(); err != nil {
		return nil, fmt.Errorf("start a watchdog: %w", err)
	}
	cmd.Env = append(cmd.Environ(), t.marker)
	if err := cmd.Start(); err != nil {
		t.stopWatchdog()
		return nil, err
	}
	t.setTargets([]int{-cmd.Process.Pid})
	go func() {
		defer close(t.exited)
		t.err = cmd.Wait()
	}()
	return t, nil
}

// Exited is closed when the command itself has exited.
func (t *Tree) Exited() <-chan struct{} { return t.exited }

// Wait waits for the command itself, and returns the result of exec.Cmd.Wait.
func (t *Tree) Wait() error {
	<-t.exited
	return t.err
}

// Scan looks for descendants in other process groups, and reports whether any process is alive.
func (t *Tree) Scan() (alive bool) {
	marked, _ := osproc.WithEnv(t.marker) // on error, only the known targets are used
	targets := t.knownTargets()
	for _, pid := range marked {
		group, ok := processGroupOf(pid)
		switch {
		case !ok || slices.Contains(targets, -group) || slices.Contains(targets, pid):
		case slices.Contains(marked, group):
			targets = append(targets, -group)
		default: // the group may belong to a daemon that passed on the marker
			targets = append(targets, pid)
		}
	}
	targets = slices.DeleteFunc(targets, func(target int) bool {
		return target > 0 && !osproc.Alive(target) || target < 0 && !osproc.GroupAlive(-target)
	})
	t.setTargets(targets)
	return len(targets) > 0 || len(marked) > 0 // one that has just exited may have forked first
}

func (t *Tree) knownTargets() []int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.targets)
}

func (t *Tree) setTargets(targets []int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.targets = targets
	line := ""
	for _, target := range targets {
		line += fmt.Sprint(target, " ")
	}
	_, _ = fmt.Fprintln(t.toWatchdog, line) // Close works without the watchdog
}

// Pause sends SIGSTOP. For speed, all signals go only to the processes and groups that the last Scan found.
func (t *Tree) Pause() { t.signal(sigStop) }

// Resume sends SIGCONT.
func (t *Tree) Resume() { t.signal(sigCont) }

// Terminate sends SIGTERM.
func (t *Tree) Terminate() { t.signal(syscall.SIGTERM) }

// Kill sends SIGKILL.
func (t *Tree) Kill() { t.signal(syscall.SIGKILL) }

func (t *Tree) signal(signal syscall.Signal) {
	for _, target := range t.knownTargets() {
		kill(target, signal)
	}
}

// CPUTime returns the CPU time of the live processes, or 0 if the system does not report it.
func (t *Tree) CPUTime() (total time.Duration) {
	marked, _ := osproc.WithEnv(t.marker)
	for _, pid := range marked {
		used, _ := osproc.CPUTime(pid)
		total += used
	}
	return total
}

// Close kills all processes, and waits until they have exited.
func (t *Tree) Close() error {
	defer t.stopWatchdog()
	for deadline := time.Now().Add(killTimeout); t.Scan(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			return fmt.Errorf("some processes survived SIGKILL: end them yourself (PIDs and negated group IDs: %v)", t.knownTargets())
		}
		t.Kill()
	}
	return nil
}

func (t *Tree) stopWatchdog() {
	_ = t.toWatchdog.Close() // the pipe has no buffer to flush
	_ = t.watchdog.Wait()    // it fails if a group has already ended
}

// Detach makes a command that has not started independent of the caller's terminal and signals. Unlike
// a Tree, it and its descendants may outlive the caller.
func Detach(cmd *exec.Cmd) { cmd.SysProcAttr = newSessionAttr() }

// KillDetached kills the process group of a detached command that has started.
func KillDetached(cmd *exec.Cmd) { kill(-cmd.Process.Pid, syscall.SIGKILL) }
