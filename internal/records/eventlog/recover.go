// Saves a collector's state next to the nodes' files, so that they can be read if the run is killed.

package eventlog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/assay-project/assay/internal/process/owner"
)

const stateFile = ".collector.json"

// KeepRecoverable makes c and the collector of its disks save each later change, for Recover.
// historyStart returns time 0 of the history, which must precede the start of any node.
func (c *Collector) KeepRecoverable(historyStart func() time.Time) {
	for _, each := range []*Collector{c, c.disks} {
		each.update(func() { each.historyStart, each.state.Owner = historyStart, owner.Self().String() })
	}
}

// saveState does not sync: like the nodes' files, the state has to survive only the process. The
// caller holds mu.
func (c *Collector) saveState() {
	if c.historyStart == nil || len(c.state.Starts) == 0 {
		return
	}
	c.state.Start = readingAt(c.historyStart())
	file := filepath.Join(c.dir, stateFile)
	b, err := json.Marshal(c.state)
	if cmp.Or(err, os.MkdirAll(c.dir, 0o755), os.WriteFile(file+".new", b, 0o600)) != nil || os.Rename(file+".new", file) != nil {
		_ = os.Remove(file) // an outdated state could hide a missing file; Finish needs none
	}
}

// Recover is Finish for the directory of a collector whose run has ended without removing it. The
// error wraps fs.ErrNotExist if there is no such run, or it is still in progress.
func Recover(dir fs.FS) (Recording, error) {
	b, err := fs.ReadFile(dir, stateFile)
	if err != nil {
		return Recording{}, err
	}
	var s state
	if err := json.Unmarshal(b, &s); err != nil {
		return Recording{}, fmt.Errorf("reading %s: %w", stateFile, err)
	}
	if o, err := owner.Parse(s.Owner); err == nil && s.End == 0 && o.Liveness(owner.Self()) == owner.Alive {
		return Recording{}, fmt.Errorf("the run is in progress: %w", fs.ErrNotExist)
	}
	return s.recording(dir)
}
