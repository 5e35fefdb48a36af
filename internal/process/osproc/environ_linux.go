// Finding processes by their environment.

package osproc

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// execTimeout bounds the wait for a process that is in exec. Any process of the machine may block
	// there indefinitely, for example on a network file system.
	execTimeout = 2 * time.Second
	// maxListings bounds a scan on a machine where other processes keep exiting.
	maxListings = 100
)

// HasEnv reports whether a process was started with "KEY=value" in its environment. It returns
// false if the environment is unreadable because the process has exited or belongs to another user.
// If the process is in exec, it waits for the new program's environment.
func HasEnv(pid int, setting string) bool {
	for deadline := time.Now().Add(execTimeout); ; time.Sleep(100 * time.Microsecond) {
		env, err := os.ReadFile(procDir(pid) + "/environ")
		if err != nil {
			return false
		}
		if slices.Contains(strings.Split(string(env), "\x00"), setting) {
			return true
		}
		if !interruptedByExec(readStat(procDir(pid)+"/stat"), len(env)) || time.Now().After(deadline) {
			return false
		}
	}
}

// interruptedByExec reports whether exec cut short a read of n bytes of environment, given the process's stat from
// after the read. exec discards the old memory, writes the new environment, and then records where the code ends.
func interruptedByExec(stat [][]byte, n int) bool {
	if len(stat) <= statEnvEnd {
		return false
	}
	field := func(i int) uint64 {
		value, _ := strconv.ParseUint(string(stat[i]), 10, 64) // the kernel prints these fields as unsigned numbers
		return value
	}
	hasMemory := field(statMemorySize) > 0 // kernel threads and zombies have none
	stillLoading := field(statCodeEnd) == 0 && showsMemoryLayout()
	incomplete := field(statEnvStart)+uint64(n) < field(statEnvEnd)
	return hasMemory && (stillLoading || incomplete)
}

// showsMemoryLayout is false on kernels that print zeros for the addresses in a stat file, such as gVisor.
var showsMemoryLayout = sync.OnceValue(func() bool {
	stat := readStat("/proc/self/stat")
	return len(stat) > statCodeEnd && string(stat[statCodeEnd]) != "0"
})

// WithEnv returns all processes for which HasEnv is true, except this one. A process that exits during the scan may
// have forked first, as a daemon does, so the scan then continues with the processes that are new.
func WithEnv(setting string) (found []int, err error) {
	seen := map[int]bool{os.Getpid(): true}
	for range maxListings {
		pids, err := listPIDs()
		if err != nil {
			return nil, err
		}
		anyExited := false
		for _, pid := range pids {
			switch {
			case seen[pid]:
			case HasEnv(pid, setting):
				found = append(found, pid)
			default:
				anyExited = anyExited || !Alive(pid)
			}
			seen[pid] = true
		}
		if !anyExited {
			break
		}
	}
	return found, nil
}
