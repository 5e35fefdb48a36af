package recorder

import (
	"time"

	"github.com/assay-project/assay/internal/records/disktrace"
)

const (
	// stepInterval is the shortest time between two records of one operation on one file.
	stepInterval = 250 * time.Millisecond
	// maxRecentSteps limits the files whose latest step is remembered. Forgetting only repeats a record.
	maxRecentSteps = 1024
)

// Step records a completed step, unless the file had that step a moment ago.
func (r *Recorder) Step(step disktrace.Step) {
	now := time.Now()
	if now.Sub(r.recentSteps[step]) < stepInterval {
		return
	}
	if len(r.recentSteps) >= maxRecentSteps {
		r.ForgetSteps()
	}
	r.recentSteps[step] = now
	r.Note(disktrace.KindStep, step.String())
}

// ForgetSteps makes the next step of each kind appear in the trace. Call it when the server starts.
func (r *Recorder) ForgetSteps() { clear(r.recentSteps) }
