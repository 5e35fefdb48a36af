package osproc

import (
	"fmt"
	"os"
	"strings"
)

// RunnableThreadsPerCPU returns how many of the machine's threads are running or waiting for a CPU,
// divided by its number of CPUs. It returns 0 without Linux's /proc.
func RunnableThreadsPerCPU() float64 {
	stat, _ := os.ReadFile("/proc/stat")
	return runnableThreadsPerCPU(string(stat))
}

// runnableThreadsPerCPU parses /proc/stat, whose first line has the sum of the CPUs' lines; see proc_stat(5).
func runnableThreadsPerCPU(stat string) float64 {
	var threads float64
	_, rest, _ := strings.Cut(stat, "\nprocs_running ")
	if _, err := fmt.Sscan(rest, &threads); err != nil {
		return 0
	}
	return threads / float64(max(strings.Count(stat, "\ncpu"), 1))
}
