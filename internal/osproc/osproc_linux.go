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

// Space identifies the namespace of process ids, as in "pid:[4026531836]". It is empty if there are
// none.
func Space() string {
	link, _ := os.Readlink("/proc/self/ns/pid")
	return link
}

// Fields of proc(5)'s stat, counted from the state on.
const (
	statState  = 0
	statGroup  = 2
	statFlags  = 6
	statUser   = 11
	statKernel = 12
	statStart  = 19
)

// stat returns the fields of a stat file from the state on; nil when there is no such process or
// thread.
func stat(path string) [][]byte {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	// The second field is the command in brackets, which may itself hold spaces and brackets.
	_, rest, ok := bytes.Cut(text[max(0, bytes.LastIndexByte(text, ')')):], []byte(") "))
	fields := bytes.Fields(rest)
	if !ok || len(fields) <= statStart {
		return nil
	}
	return fields
}

func dirOf(pid int) string { return "/proc/" + strconv.Itoa(pid) }

// Start returns when a process started, in a unit of the system. Together with the process id and
// the boot, it identifies the process. It is empty if there is no such process, or the system does
// not say.
func Start(pid int) string {
	if f := stat(dirOf(pid) + "/stat"); f != nil {
		return string(f[statStart])
	}
	return ""
}

// exiting is the kernel's PF_EXITING among a process's flags.
const exiting = 0x4

// Alive says whether a process exists, of any user, and will still do anything. A killed process
// exists until its memory is freed and its parent has waited for it, but it is not alive.
func Alive(pid int) bool { return doesMore(stat(dirOf(pid) + "/stat")) }

func doesMore(f [][]byte) bool {
	if f == nil || bytes.ContainsAny(f[statState], "ZXx") {
		return false
	}
	flags, err := strconv.ParseUint(string(f[statFlags]), 10, 64)
	return err != nil || flags&exiting == 0
}

// GroupAlive says whether any process of a process group is alive.
func GroupAlive(group int) bool {
	want := []byte(strconv.Itoa(group))
	pids, err := all()
	if err != nil {
		return true
	}
	for _, pid := range pids {
		if f := stat(dirOf(pid) + "/stat"); doesMore(f) && bytes.Equal(f[statGroup], want) {
			return true
		}
	}
	return false
}

// all are the numbers of all processes.
func all() ([]int, error) {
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

// readNames lists a directory of /proc. A process that ends meanwhile is no error.
func readNames(dir string) ([]string, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.Readdirnames(-1)
}

// Stopped says whether all threads of a process are stopped by a signal (SIGSTOP). known is false
// if there is no such process, or the system does not say.
func Stopped(pid int) (stopped, known bool) {
	tids, err := readNames(dirOf(pid) + "/task")
	if err != nil {
		return false, false
	}
	for _, tid := range tids {
		f := stat(dirOf(pid) + "/task/" + tid + "/stat")
		if f == nil {
			continue // it ended
		}
		known = true
		if !bytes.ContainsAny(f[statState], "TtZXx") {
			return false, true
		}
	}
	return known, known
}

// Running says whether a thread has a processor, or waits only for one.
func Running(pid, thread int) bool {
	f := stat(dirOf(pid) + "/task/" + strconv.Itoa(thread) + "/stat")
	return f != nil && bytes.Equal(f[statState], []byte("R"))
}

// Switches returns how often the threads of a process were taken off a processor. If the count does
// not change, the process does not run. ok is false if there is no such process, or the system does
// not say.
func Switches(pid int) (count int64, ok bool) {
	tids, err := readNames(dirOf(pid) + "/task")
	if err != nil {
		return 0, false
	}
	for _, tid := range tids {
		status, err := os.ReadFile(dirOf(pid) + "/task/" + tid + "/status")
		if err != nil {
			return 0, false
		}
		for line := range bytes.Lines(status) {
			name, value, _ := bytes.Cut(line, []byte(":"))
			if !bytes.HasSuffix(name, []byte("voluntary_ctxt_switches")) { // and nonvoluntary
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

// ticks is how many units of a process's times there are in a second (USER_HZ), on every platform
// that Go knows.
const ticks = 100

// CPUTime returns how much processor time a process has used. ok is false if there is no such
// process, or the system does not say.
func CPUTime(pid int) (used time.Duration, ok bool) {
	f := stat(dirOf(pid) + "/stat")
	if f == nil {
		return 0, false
	}
	user, err1 := strconv.ParseInt(string(f[statUser]), 10, 64)
	kernel, err2 := strconv.ParseInt(string(f[statKernel]), 10, 64)
	return time.Duration(user+kernel) * time.Second / ticks, err1 == nil && err2 == nil
}

// HasEnv says whether a process was started with "KEY=value" in its environment. It is also false
// if the environment cannot be read: the process has ended, or belongs to another user.
func HasEnv(pid int, setting string) bool {
	env, err := os.ReadFile(dirOf(pid) + "/environ")
	return err == nil && slices.Contains(strings.Split(string(env), "\x00"), setting)
}

// WithEnv returns all processes for which HasEnv is true, except this one.
func WithEnv(setting string) ([]int, error) {
	pids, err := all()
	return slices.DeleteFunc(pids, func(pid int) bool { return pid == os.Getpid() || !HasEnv(pid, setting) }), err
}
