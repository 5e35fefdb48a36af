package osproc

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRunnableThreadsPerCPU(t *testing.T) {
	const stat = "cpu  9 0 4 70\ncpu0 5 0 2 35\ncpu1 4 0 2 35\nprocesses 900\nprocs_running 25\nprocs_blocked 3\n"
	require.InDelta(t, 12.5, runnableThreadsPerCPU(stat), 0)
	require.Zero(t, runnableThreadsPerCPU(""))
	require.Equal(t, runtime.GOOS == "linux", RunnableThreadsPerCPU() > 0, "the calling thread is runnable")
}
