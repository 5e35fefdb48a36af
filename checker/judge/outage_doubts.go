package judge

// This file leaves an outage unspecified if assay, the test machine or the user's client may have caused it.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// minDiskDelay is the time in assay's disk (ns) that puts a stall in doubt. The shortest stall takes 4 s.
const minDiskDelay = int64(3 * time.Second)

// OverloadExemption is the name of the exemption that leaves an outage on an overloaded machine unspecified.
const OverloadExemption = "judge/overloaded-machine"

// rulingFromHungCall leaves an outage unspecified if a call of the user's client never returned.
func (a anomaly) rulingFromHungCall() ruling {
	if slices.ContainsFunc(a.run.Events.Notes, func(n histories.Noted) bool { return n.Note == histories.NoteHungCall }) {
		return unspecifiedBy(hungClient)
	}
	return ruling{}
}

// rulingFromOverload leaves an outage unspecified if the test machine was overloaded for most of it. A
// shorter overload is no explanation, because the limits on outages are far above the usual failover times.
func (a anomaly) rulingFromOverload() ruling {
	from, to := a.startTime, min(a.endTime, a.run.End())
	if isDatedAtItsEnd := from == to; isDatedAtItsEnd { // such as a failed recovery
		from = min(from, a.run.LoadEnd)
	}
	overloaded := int64(0)
	for i := range a.run.Events.Notes {
		if n := &a.run.Events.Notes[i]; n.Note == histories.NoteOverload {
			overloaded += max(0, min(n.Time, to)-max(n.Time-n.Age, from))
		}
	}
	if overloaded > (to-from)/2 {
		return unspecifiedBy(overloadedMachine)
	}
	return ruling{}
}

// rulingFromDiskDelay leaves a stall unspecified if a node spent a part of it in assay's disk.
func (a anomaly) rulingFromDiskDelay() ruling {
	from := min(a.startTime, a.run.LoadEnd) // a failed recovery is dated at its end
	for _, disk := range disktrace.Of(a.run.Whole()).Disks {
		total, byPath := int64(0), make(map[string]int64)
		for _, busy := range a.withoutProgress(disk.Busy) {
			delay := max(0, min(busy.To, a.endTime)-max(busy.From, from))
			total += delay
			byPath[busy.Path] += delay
		}
		if total >= minDiskDelay {
			path := slices.MaxFunc(slices.Sorted(maps.Keys(byPath)), func(x, y string) int { return cmp.Compare(byPath[x], byPath[y]) })
			r := unspecifiedBy(slowEmulatedDisk)
			r.Exemption.Reason = fmt.Sprintf("%s spent up to %s of that time in assay's disk, mostly on %s, and a real disk may be much faster",
				disk.Node, histories.Seconds(total), path)
			return r
		}
	}
	return ruling{}
}

// withoutProgress omits the periods in which any write was acknowledged. Ordinary load can keep a disk busy
// too, and does not explain why one partition stalls.
func (f *runFacts) withoutProgress(periods []disktrace.Busy) []disktrace.Busy {
	if len(periods) == 0 {
		return nil
	}
	var acks []int64
	for inv, done := range f.run.Walk() {
		isWrite := inv.F == histories.Send || losses.IsWrite(inv)
		if isWrite && done != nil && done.Type == histories.OK {
			acks = append(acks, done.Time)
		}
	}
	slices.Sort(acks)
	return slices.DeleteFunc(slices.Clone(periods), func(busy disktrace.Busy) bool {
		next, _ := slices.BinarySearch(acks, busy.From)
		return next < len(acks) && acks[next] <= busy.To
	})
}
