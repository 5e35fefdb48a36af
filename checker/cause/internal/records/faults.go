// This file selects faults by what they can do to a leader or to a copy.

package records

import (
	"sort"
	"time"

	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// MayDepose selects the faults that end a leader's term.
func MayDepose(fault *histories.Strike) bool {
	return EndsProcess(fault) || fault.Has(histories.Freezes|histories.CutsNetwork)
}

// StopsProcess selects the crashes and the clean shutdowns.
func StopsProcess(fault *histories.Strike) bool {
	return fault.Has(histories.Crashes | histories.Restarts | histories.StopsCleanly)
}

// EndsProcess selects the faults after which a node may have to load its log again.
func EndsProcess(fault *histories.Strike) bool {
	return StopsProcess(fault) || MayCostCopy(fault)
}

// MayCostCopy selects the faults that can be the cause of a node's missing copy: they destroy its
// data, keep it from being written, or remove the replica. Only the first kind excuses a loss.
func MayCostCopy(fault *histories.Strike) bool {
	return (fault.Harm.DestroysData() || fault.FailsWrites() || fault.RemovesReplica()) && !fault.Refused()
}

// DropsUnsynced reports whether a kind of damage spares what a node has synced.
func DropsUnsynced(harm histories.Harm) bool {
	return harm == histories.HarmUnsynced || harm == histories.HarmWrites
}

// StartedSince selects the faults that may have taken effect after a message was sent.
func StartedSince(s *recorded.Send) timeline.Filter {
	return func(fault *histories.Strike) bool {
		retried := fault.To < s.Return // the send outlasted the fault
		return !retried && fault.From+evidence.InjectionDelay >= s.Call || fault.Harm == histories.HarmWrites ||
			fault.Harm == histories.HarmMembers
	}
}

// HasUnknownEffects reports whether a fault is unclassified and may have destroyed data, like an
// outage that assay only observed.
func HasUnknownEffects(fault *histories.Strike) bool {
	return MayCostCopy(fault) && fault.Has(histories.Unclassified)
}

// ProvesAbsence reports whether a node never received a message. One that was stopped may have had it in a buffer.
func ProvesAbsence(c fates.Copy, faults timeline.Timeline, node string, period timeline.Interval) bool {
	return c.Fate == fates.NeverWritten && !faults.Any(period, timeline.On(node), EndsProcess)
}

// LastCrashOf returns when a node last crashed before a time, or 0.
func (ix *Index) LastCrashOf(node string, before int64) int64 {
	if crash := ix.Run.Timeline.Last(timeline.Until(before), timeline.On(node), EndsProcess); crash != nil {
		return crash.From
	}
	return 0
}

// FaultIndex returns the position of a fault in Events.Strikes.
func FaultIndex(run *recorded.Run, fault *histories.Strike) int {
	all := run.Events.Strikes
	return sort.Search(len(all), func(i int) bool { return all[i].Inject >= fault.Inject })
}

// NoteTolerance is the maximum time between an operator's action and its note in the history, in
// either direction, in ns.
const NoteTolerance = int64(2 * time.Second)

// SettleTime is how long a cluster may still be reacting to a healed fault, in ns.
const SettleTime = int64(2 * time.Second)
