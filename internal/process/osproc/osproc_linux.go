package osproc

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// BootID identifies this boot of the machine. It is empty if unknown.
func BootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

// PIDNamespace identifies this process's PID namespace, as in "pid:[4026531836]". It is empty if
// the kernel has no PID namespaces.
func PIDNamespace() string {
	link, _ := os.Readlink("/proc/self/ns/pid")
	return link
}

// Field indexes in /proc/PID/stat, relative to the state field. See proc(5).
const (
	statState      = 0
	statParent     = 1
	statGroup      = 2
	statSession    = 3
	statFlags      = 6
	statUserTime   = 11
	statKernelTime = 12
	statThreads    = 17
	statStartTime  = 19
	statMemorySize = 20
	statCodeEnd    = 24
	statEnvStart   = 47
	statEnvEnd     = 48
	statExitCode   = 49
)

// readStat returns the fields of a stat file, starting with the state. It returns nil if the
// process or thread does not exist.
func readStat(path string) [][]byte {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	// The second field is the command in parentheses, which may itself contain spaces and
	// parentheses.
	_, rest, ok := bytes.Cut(text[max(0, bytes.LastIndexByte(text, ')')):], []byte(") "))
	fields := bytes.Fields(rest)
	if !ok || len(fields) <= statStartTime {
		return nil
	}
	return fields
}

func procDir(pid int) string { return "/proc/" + strconv.Itoa(pid) }

// StartTime returns a process's start time in a platform-specific format. Together with the PID and
// the boot ID, it identifies the process. It is empty if the process does not exist or the time is
// unavailable.
func StartTime(pid int) string {
	if f := readStat(procDir(pid) + "/stat"); f != nil {
		return string(f[statStartTime])
	}
	return ""
}

// flagExiting is the kernel's PF_EXITING process flag.
const flagExiting = 0x4

// Alive reports whether a process exists and is neither exiting nor a zombie. It may belong to any
// user. A killed process exists until its memory is freed and its parent has reaped it, but it is
// not alive.
func Alive(pid int) bool { return statIsAlive(readStat(procDir(pid) + "/stat")) }

func statIsAlive(f [][]byte) bool {
	if f == nil || bytes.ContainsAny(f[statState], "ZXx") {
		return false
	}
	flags, err := strconv.ParseUint(string(f[statFlags]), 10, 64)
	return err != nil || flags&flagExiting == 0
}

// GroupAlive reports whether any member of a process group is alive.
func GroupAlive(group int) bool {
	want := []byte(strconv.Itoa(group))
	pids, err := listPIDs()
	if err != nil {
		return true
	}
	for _, pid := range pids {
		if f := readStat(procDir(pid) + "/stat"); statIsAlive(f) && bytes.Equal(f[statGroup], want) {
			return true
		}
	}
	return false
}

func listPIDs() ([]int, error) {
	names, err := readNames("/proc")
	if err != nil {
		return nil, fmt.Errorf("list the processes of this machine: %w", err)
	}
	var pids []int
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// readNames lists a directory in /proc. It tolerates processes that exit during the listing.
func readNames(dir string) ([]string, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.Readdirnames(-1)
}

// Stopped reports whether all threads of a process are stopped by a signal (SIGSTOP). known is
// false if the process does not exist or its state is unavailable.
func Stopped(pid int) (stopped, known bool) {
	tids, err := readNames(procDir(pid) + "/task")
	if err != nil {
		return false, false
	}
	for _, tid := range tids {
		f := readStat(procDir(pid) + "/task/" + tid + "/stat")
		if f == nil {
			continue // the thread has exited
		}
		known = true
		if !bytes.ContainsAny(f[statState], "TtZXx") {
			return false, true
		}
	}
	return known, known
}

// Running reports whether a thread is running or runnable.
func Running(pid, thread int) bool {
	f := readStat(procDir(pid) + "/task/" + strconv.Itoa(thread) + "/stat")
	return f != nil && bytes.Equal(f[statState], []byte("R"))
}

// Runnable reports whether any thread of a process is running, or is waiting for a processor.
func Runnable(pid int) bool {
	tids, _ := readNames(procDir(pid) + "/task") // a process that has exited has no threads
	return slices.ContainsFunc(tids, func(tid string) bool {
		thread, err := strconv.Atoi(tid)
		return err == nil && Running(pid, thread)
	})
}

// ContextSwitches returns the total number of context switches of a process's threads. A constant
// count indicates that the process is not running. ok is false if the process does not exist or the
// count is unavailable.
func ContextSwitches(pid int) (count int64, ok bool) {
	tids, err := readNames(procDir(pid) + "/task")
	if err != nil {
		return 0, false
	}
	for _, tid := range tids {
		status, err := os.ReadFile(procDir(pid) + "/task/" + tid + "/status")
		if err != nil {
			return 0, false
		}
		for line := range bytes.Lines(status) {
			name, value, _ := bytes.Cut(line, []byte(":"))
			if !bytes.HasSuffix(name, []byte("voluntary_ctxt_switches")) { // also matches nonvoluntary
				continue
			}
			n, err := strconv.ParseInt(string(bytes.TrimSpace(value)), 10, 64)
			if err != nil {
				return 0, false
			}
			count += n
		}
	}
	return count, true
}

// ticksPerSecond is USER_HZ, which has this value on every architecture that Go supports.
const ticksPerSecond = 100

// CPUTime returns the CPU time that a process has used. ok is false if the process does not exist
// or the time is unavailable.
func CPUTime(pid int) (used time.Duration, ok bool) {
	f := readStat(procDir(pid) + "/stat")
	if f == nil {
		return 0, false
	}
	user, err1 := strconv.ParseInt(string(f[statUserTime]), 10, 64)
	kernel, err2 := strconv.ParseInt(string(f[statKernelTime]), 10, 64)
	return time.Duration(user+kernel) * time.Second / ticksPerSecond, err1 == nil && err2 == nil
}
