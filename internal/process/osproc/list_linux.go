package osproc

import (
	"os"
	"path"
	"strconv"
	"strings"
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
		if keep(p) {
			p.Program, p.handled = programOf(pid), handledSignals(pid)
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

func handledSignals(pid int) (set uint64) {
	status, _ := os.ReadFile(procDir(pid) + "/status") // the process may have exited
	for line := range strings.Lines(string(status)) {
		if name, value, _ := strings.Cut(line, ":"); name == "SigCgt" || name == "SigBlk" {
			mask, _ := strconv.ParseUint(strings.TrimSpace(value), 16, 64)
			set |= mask
		}
	}
	return set
}
