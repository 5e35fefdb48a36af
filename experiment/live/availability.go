// The measurement behind --max-unavailable.

package live

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// Availability describes the outages of a run. An outage lasts from the invocation of a write until
// its partition next acknowledges one.
type Availability struct {
	Partial     bool           // the history omits writes, so nothing was measured
	Responded   bool           // some write was acknowledged or rejected
	Outage      report.PartGap // the longest write outage
	Unreadable  report.PartGap // the longest period in which every poll failed
	Unobserved  report.PartGap // the longest period that may have been an outage, but had no writes
	Unrecovered []int32        // partitions whose last outage did not end

	parts          map[int32]*partitionWriteState
	read           map[int32]bool // the partitions that were read, which may have had no write
	reads          *ReadOutages
	start, loadEnd int64 // ns: the first write, and the end of the client workload
}

// partitionWriteState tracks whether a partition's writes are waiting for an acknowledgement.
type partitionWriteState struct {
	waiting bool
	since   int64 // ns: the start of the outage, or else the last acknowledgement
}

// keepLonger replaces a period if the new one is longer. Times are in ns.
func keepLonger(longest *report.PartGap, part int32, from, to int64) {
	if gap := (report.Gap{From: time.Duration(from), To: time.Duration(to)}); gap.Length() > longest.Gap.Length() {
		*longest = report.PartGap{Part: part, Gap: gap}
	}
}

// NewAvailability returns a measurement that has observed nothing yet.
func NewAvailability() *Availability {
	return &Availability{
		parts: make(map[int32]*partitionWriteState), read: make(map[int32]bool), reads: NewReadOutages(),
		start: histories.Never, loadEnd: histories.Never,
	}
}

// MeasureAvailability finds the outages of a recorded run. It ignores topics that the workload
// creates or deletes while it runs.
func MeasureAvailability(run *recorded.Run) *Availability {
	a, transient := NewAvailability(), make(map[int32]bool)
	a.loadEnd = run.LoadTo
	for _, p := range run.Parts {
		transient[p.ID] = p.Brief || p.Over.Is()
	}
	for op := range run.WalkOps() {
		if !transient[op.Part] {
			a.Observe(op)
		}
	}
	return a.Finish()
}

// Observe processes the next operation of the history. It ignores the client that tests fresh reads,
// which finds a new leader at once, and would hide the outage that the others have.
func (a *Availability) Observe(op *histories.Op) {
	if harness.IsNemesisProcess(op.Process) {
		return
	}
	if op.F == histories.Note && op.Fault == histories.NoteLoad {
		a.loadEnd = min(a.loadEnd, op.Time)
	}
	if op.F == histories.Poll || op.F == histories.Final {
		a.read[op.Part] = true
	}
	if since, failed := a.reads.Observe(op); failed {
		keepLonger(&a.Unreadable, op.Part, int64(since), min(op.Time, a.loadEnd))
	}
	writes := []string{histories.Send, histories.Enqueue, histories.Put, histories.Tombstone}
	if !slices.Contains(writes, op.F) || op.Acks == histories.AcksNone {
		return
	}
	a.start = min(a.start, op.Time)
	if a.parts[op.Part] == nil {
		a.parts[op.Part] = &partitionWriteState{since: a.start}
	}
	a.observeWrite(a.parts[op.Part], op)
}

// RestartLoad records that the workload starts again, as a canary's does on a new topic.
func (a *Availability) RestartLoad() { a.loadEnd = histories.Never }

// AddClusterOutage records a period in which no client could connect.
func (a *Availability) AddClusterOutage(from, to time.Duration) {
	a.Responded = true
	keepLonger(&a.Outage, AllPartitions, int64(from), int64(to))
}

// Finish closes the periods that are open at the end of the history.
func (a *Availability) Finish() *Availability {
	for id := range a.read {
		if a.parts[id] == nil {
			a.parts[id] = &partitionWriteState{since: a.start}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(a.parts)) {
		p, longest := a.parts[id], &a.Unobserved
		if p.waiting {
			a.Unrecovered, longest = append(a.Unrecovered, id), &a.Outage
		}
		if a.loadEnd != histories.Never { // it is unset only if the harness failed
			keepLonger(longest, id, p.since, a.loadEnd)
		}
	}
	return a
}

// observeWrite processes the next write of a partition. After the workload ends, nothing is sent
// until the harness has healed the faults and sends probe writes. That idle time counts as an
// outage only if the probes fail too.
func (a *Availability) observeWrite(p *partitionWriteState, op *histories.Op) {
	a.Responded = a.Responded || op.Type != histories.Invoke && op.Type != histories.Info
	switch {
	case op.Type == histories.OK:
		if p.waiting {
			keepLonger(&a.Outage, op.Part, p.since, min(op.Time, a.loadEnd))
			keepLonger(&a.Unobserved, op.Part, p.since, op.Time)
		}
		*p = partitionWriteState{since: op.Time}
	case p.waiting && op.Type != histories.Invoke:
		keepLonger(&a.Outage, op.Part, p.since, op.Time)
	case !p.waiting && op.Type == histories.Invoke:
		keepLonger(&a.Unobserved, op.Part, p.since, min(op.Time, a.loadEnd))
		*p = partitionWriteState{waiting: true, since: op.Time}
	}
}

// AllPartitions replaces the partition number in an outage of the whole cluster, during which the
// canary could not connect.
const AllPartitions = -1

// PartitionName returns the name of a partition, or of AllPartitions, for a message.
func PartitionName(part int32) string {
	if part == AllPartitions {
		return "the cluster"
	}
	return fmt.Sprint("partition ", part)
}
