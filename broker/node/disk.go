package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/broker/coordinator"
	"github.com/assay-project/assay/internal/vfs"
)

// byControllers describes the modes in which controllers choose leaders. They share their files.
const byControllers = ModeISR + " (or " + ModeMasterSlave + " with failover=controller)"

// files names the mode whose data this node reads.
func (c Config) files() string {
	if c.placed() {
		return byControllers
	}
	return c.Mode
}

// writer returns the mode that writes a file of this name, or "" if several modes do, or none.
func writer(name string) string {
	switch {
	case name == "meta":
		return ModeMasterSlave
	case name == "identity", name == "vote":
		return ModeDLedger
	case name == "marks", name == "shutdown", strings.HasPrefix(name, "controller."):
		return byControllers
	}
	return ""
}

// checkDisk refuses a disk with the data of another mode. That mode's log looks like a log without
// its small files, or like no log at all: the node would write into it, or begin beside it. It
// also refuses offsets that the node would not read: groups would start anew, and skip messages.
func (c Config) checkDisk(disk vfs.FS, m mode) error {
	names, err := disk.List()
	if err != nil {
		return fmt.Errorf("list the data files: %w", err)
	}
	mode := c.files()
	own := slices.ContainsFunc(names, func(name string) bool { return writer(name) == mode })
	for _, name := range names {
		if other := writer(name); other != "" && !own {
			return fmt.Errorf("the data directory has the data of mode %s (file %s), but the configuration has mode %s: "+
				"correct the mode, or use another directory; nothing was changed", other, name, mode)
		}
	}
	if slices.Contains(names, coordinator.SideFile) && !m.limits.Consumers.Side.On {
		return fmt.Errorf("the data directory stores consumer offsets outside the log (file %s), "+
			"but the configuration lacks offsets=side: set it, or remove the file to discard the offsets; "+
			"nothing was changed", coordinator.SideFile)
	}
	return nil
}

// IsDiskError reports whether a disk was full, or a simulated one refused a sync.
func IsDiskError(err error) bool { return vfs.CauseOf(err) == vfs.Space || errors.Is(err, vfs.ErrSync) }
