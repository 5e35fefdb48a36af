package shrink

import (
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// Size describes how large a run is. The witnesses of a failure are the operations that prove it,
// such as an acknowledged send and the read that misses its message.
type Size struct {
	// Strikes is the number of fault injections.
	Strikes int
	Nodes   int
	Clients int
	Sends   int           // in the whole run
	Between int           // sends after the first witness of the failure and before the last
	Time    time.Duration // duration of the workload
}

// String returns the size in one line.
func (s Size) String() string {
	return fmt.Sprintf("%s, %s (%d between the witnesses), %s, %s, %v",
		text.Count(s.Strikes, "fault"), text.Count(s.Sends, "send"), s.Between,
		text.Count(s.Clients, "client"), text.Count(s.Nodes, "node"), s.Time)
}

// measure computes the size of a run of spec, and the times of its witnesses. anomalies
// has the witnesses of each anomaly that matches the failure.
func measure(spec experiment.Resolved, h *recorded.Run, anomalies [][]int64) *measuredRun {
	failing := &measuredRun{spec: spec}
	failing.size = Size{
		Strikes: len(spec.Plan.Plan.Strikes),
		Nodes:   spec.Nodes,
		Clients: spec.Clients,
		Time:    spec.Time,
	}
	if spec.Plan.Plan.Episodic() { // such a plan waits for recoveries, so its duration must be measured
		failing.size.Time = time.Duration(h.LoadTo - h.LoadFrom).Round(time.Second)
	}
	sendsBefore := make([]int, 0, h.Len()+1) // indexed by operation
	start := int64(-1)
	for op := range h.WalkOps() {
		sendsBefore = append(sendsBefore, failing.size.Sends)
		if op.Type != histories.Invoke {
			continue
		}
		if op.F == histories.Send {
			failing.size.Sends++
		}
		if start < 0 && op.Process >= 0 {
			start = op.Time
		}
	}
	sendsBefore = append(sendsBefore, failing.size.Sends)
	failing.size.Between = failing.size.Sends
	for _, witnesses := range anomalies {
		if len(witnesses) == 0 || slices.Max(witnesses) >= int64(h.Len()) {
			continue
		}
		if sendsBetween := sendsBefore[slices.Max(witnesses)] - sendsBefore[slices.Min(witnesses)]; sendsBetween <= failing.size.Between {
			failing.size.Between = sendsBetween
			failing.witnessTimes = nil
			for _, w := range witnesses {
				failing.witnessTimes = append(failing.witnessTimes, harness.Window{At: time.Duration(h.Op(w).Time - start)})
			}
		}
	}
	return failing
}
