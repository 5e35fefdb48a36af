//go:build race

package sim

import (
	"runtime"

	"github.com/assay-project/assay/internal/process/exactproc"
)

// Repeatable reports which mechanisms for deterministic replay are available to a simulation that
// Spawn runs in a child process. Under the race detector, there are none.
func Repeatable() exactproc.Layers {
	return exactproc.Layers{Why: "this program was built with the race detector, which has threads of its own"}
}

// OneProcessor sets GOMAXPROCS to 1, which a simulation needs under the race detector. Go runs all
// due timers of a synctest bubble in one race detector context. With two processors, two threads
// use that context concurrently, and the process crashes with SIGSEGV (golang/go#78156).
func OneProcessor() { runtime.GOMAXPROCS(1) }
