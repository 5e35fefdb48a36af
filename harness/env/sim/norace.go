//go:build !race

package sim

import "github.com/assay-project/assay/internal/process/exactproc"

// Repeatable reports which mechanisms for deterministic replay are available to a simulation that
// Spawn runs in a child process.
func Repeatable() exactproc.Layers { return exactproc.Available() }

// OneProcessor sets GOMAXPROCS to 1 under the race detector (see race.go). In this build, it does
// nothing.
func OneProcessor() {}
