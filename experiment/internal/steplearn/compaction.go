package steplearn

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// startupTime is how long a server may keep initializing after it has begun to listen.
const startupTime = int64(time.Second)

// showsCompaction reports whether a server renamed or deleted a file while it served the load. At its start
// and its shutdown, it may do that to a probe file or a lock.
func showsCompaction(run *recorded.Run) bool {
	faults := run.Events.Struck()
	for _, disk := range disktrace.Of(run).Disks {
		for _, o := range disk.Steps {
			isRestarting := slices.ContainsFunc(faults, func(f histories.Strike) bool {
				endsProcess := f.Has(histories.Crashes | histories.Restarts | histories.StopsCleanly)
				return endsProcess && slices.Contains(f.Nodes, disk.Node) && f.From <= o.At && o.At-startupTime <= f.To
			})
			isServing := run.LoadFrom+startupTime < o.At && o.At <= run.LoadTo && !isRestarting
			if isServing && o.Kind.Op.RemovesName() {
				return true
			}
		}
	}
	return false
}
