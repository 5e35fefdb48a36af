package nemesis

import (
	"time"

	"github.com/assay-project/assay/harness"
)

// sampleAhead is how long before a fault the partitions are sampled. A fault never waits for a
// sample: replication would use that time to close the window that the fault aims at.
const sampleAhead = 100 * time.Millisecond

// observeBefore schedules a sample shortly before a fault that is due after some time. The result
// cancels it.
func observeBefore(s harness.Stage, due time.Duration) (cancel func()) {
	if s.Observe == nil {
		return func() {}
	}
	timer := time.AfterFunc(due-sampleAhead, func() { s.Observe() })
	return func() { timer.Stop() }
}
