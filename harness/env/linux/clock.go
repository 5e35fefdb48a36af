// Per-node wall clocks, for the clock jump fault. Each node adds the offset in its memory-mapped
// clock file to the real time. A program that is not written in Go does so through the shim, an
// LD_PRELOAD library.

package linux

import (
	"context"
	"debug/elf"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/nodes/wallclock"
	"github.com/assay-project/assay/internal/nodes/wallclock/shim"
)

// clocks holds a clock file for each node. It is empty without Config.Clocks, and does not change
// once the cluster is usable.
type clocks struct {
	dir         string
	byNode      map[harness.NodeID]*wallclock.Clock
	compileShim func() error // builds the preloaded library on first use
}

func (c *clocks) create(ctx context.Context, dir string, nodes []harness.NodeID) (err error) {
	c.dir, c.byNode = dir, make(map[harness.NodeID]*wallclock.Clock)
	c.compileShim = sync.OnceValue(func() error { return shim.Compile(context.WithoutCancel(ctx), c.libraryDir()) })
	if err := os.MkdirAll(c.libraryDir(), 0o755); err != nil {
		return err
	}
	for _, n := range nodes {
		if c.byNode[n], err = wallclock.Create(filepath.Join(dir, string(n))); err != nil {
			return err
		}
	}
	return nil
}

// libraryDir cannot collide with a clock file, because node names contain no dots.
func (c *clocks) libraryDir() string { return filepath.Join(c.dir, ".lib") }

// attach makes a node's program use its clock file.
func (c *clocks) attach(n harness.NodeID, spec *machine.Spec) error {
	if c.byNode[n] == nil {
		return nil
	}
	spec.Env = append(spec.Env, wallclock.FileVariable+"="+clockFile)
	spec.View.Binds[clockFile] = filepath.Join(c.dir, string(n))
	if isGoBinary(spec.Program) { // with the shim, clock reads by its C code would be mistaken for the server's
		return nil
	}
	spec.Env, spec.View.Binds[shimDir] = shim.Preload(spec.Env, shimDir), c.libraryDir()
	return c.compileShim()
}

// isGoBinary reports whether a program has the section that Go's linker writes. Stripping keeps it.
func isGoBinary(program string) bool {
	path, err := exec.LookPath(program)
	if err != nil {
		return false
	}
	f, err := elf.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return f.Section(".go.buildinfo") != nil
}

// verify returns an error if one of the nodes has started without reading its clock file.
func (c *clocks) verify(nodes []harness.NodeID) error {
	for _, n := range nodes {
		if clock := c.byNode[n]; clock != nil && !clock.Seen() {
			return fmt.Errorf("node %s would not see a clock jump (want a Go server that assay builds, "+
				"or a dynamically linked one in another language): %w", n, harness.ErrUnsupported)
		}
	}
	return nil
}

// ShiftClock moves a node's wall clock by offset. The returned function undoes the shift, and
// reports whether the node read the shifted time. It needs Config.Clocks, and implements
// harness.ClockShifter.
func (c *Cluster) ShiftClock(n harness.NodeID, offset time.Duration) (func() bool, error) {
	if err := c.Life.Usable(); err != nil {
		return nil, err
	}
	clock := c.clocks.byNode[n]
	if clock == nil {
		return nil, fmt.Errorf("node %s has no clock of its own: %w", n, harness.ErrUnsupported)
	}
	return clock.Shift(offset), nil
}
