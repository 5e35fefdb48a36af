package osproc

import (
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// Group returns the members of a process group that are alive.
func Group(group int) []Process { return list(func(p Process) bool { return p.Group == group }) }

// All returns the processes of this PID namespace that are alive.
func All() []Process { return list(func(Process) bool { return true }) }

func list(keep func(Process) bool) (all []Process) {
	pids, _ := listPIDs() // without /proc, no process can be found
	for _, pid := range pids {
		stat := readStat(procDir(pid) + "/stat")
		if !statIsAlive(stat) {
			continue
		}
		p := Process{PID: pid}
		p.Parent, _ = strconv.Atoi(string(stat[statParent]))
		p.Group, _ = strconv.Atoi(string(stat[statGroup]))
		p.Session, _ = strconv.Atoi(string(stat[statSession]))
		if keep(p) {
			p.Program, p.handled = programOf(pid), signalSet(pid, "SigCgt", "SigBlk")
			all = append(all, p)
		}
	}
	return all
}

// programOf uses the first argument, because the kernel names a process after its script.
func programOf(pid int) string {
	args, _ := os.ReadFile(procDir(pid) + "/cmdline") // the process may have exited
	first, _, _ := strings.Cut(string(args), "\x00")
	return path.Base(first)
}

// ShowsPendingSignals says whether HasPending works on this platform.
const ShowsPendingSignals = true

// HasPending reports whether one of the signals has been sent to a process, but not yet delivered.
func HasPending(pid int, signals ...syscall.Signal) bool {
	pending := signalSet(pid, "ShdPnd")
	return slices.ContainsFunc(signals, func(sig syscall.Signal) bool { return pending>>(sig-1)&1 != 0 })
}

// signalSet returns the union of some signal masks in a process's status.
func signalSet(pid int, names ...string) (set uint64) {
	status := readStatus(pid)
	for _, name := range names {
		mask, _ := strconv.ParseUint(status[name], 16, 64) // the process may have exited
		set |= mask
	}
	return set
}

// readStatus returns the first value of each line in a process's status, by name.
func readStatus(pid int) map[string]string {
	text, _ := os.ReadFile(procDir(pid) + "/status") // the process may have exited
	status := make(map[string]string)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 {
			status[strings.TrimSuffix(fields[0], ":")] = fields[1]
		}
	}
	return status
}
