package judge

// This file examines anomalies in stored data: duplicates and diverged replicas. They show only
// when the partitions and each replica's log are read at the end of the run (final reads and
// scans). That is long after they arose, so the time at which they were seen says little about
// which fault can explain them.

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// predatesFault reports whether the anomaly is independent of a fault that began at faultTime,
// because it concerns older data. damagedNode is the fault's node, or empty if that is unknown.
func (a anomaly) predatesFault(faultTime int64, damagedNode string) bool {
	part := a.run.Part(a.Part)
	switch {
	case part == nil || len(a.Offsets) == 0 || faultTime <= a.startTime:
		return false
	case a.Class == checker.Duplicate && a.storedTwice():
		return a.losses.StoredBy(a.Part, slices.Max(a.Offsets)) < faultTime
	case a.Class == checker.ReplicaDivergence:
		return slices.ContainsFunc(a.firstDifferences(), func(offset int64) bool {
			return a.divergedBefore(part, offset, faultTime, damagedNode)
		})
	}
	return false
}

// firstDifferences returns the first offset of a divergence, and the first with a conflicting message.
func (a anomaly) firstDifferences() []int64 {
	offsets := []int64{slices.Min(a.Offsets)}
	for i, offset := range a.Offsets[:min(len(a.Offsets), len(a.Values))] {
		if a.sendOf(a.Values[i]) != nil && a.losses.FinalSend(a.Part, offset) >= 0 && !a.inFinalLog(a.Part, offset, a.Values[i]) {
			return append(offsets, offset)
		}
	}
	return offsets
}

// divergedBefore reports whether two replicas already differed at an offset before faultTime. A
// fault can remove or corrupt an older message on its own node, but cannot replace it with another
// older message.
func (a anomaly) divergedBefore(part *recorded.Part, offset, faultTime int64, damagedNode string) bool {
	var atOffset []*recorded.Send
	written := int64(0)
	continued := 0 // replicas that also have a later acknowledged message of the final log
	for _, c := range part.Scans {
		if !slices.Contains(a.Witnesses, a.run.Reads[c.Reads[0]].Done) {
			continue
		}
		later := false
		a.run.Each(c, func(m histories.Message, _ *recorded.Read) {
			switch s := a.sendOf(m.Value); {
			case s == nil:
			case m.Offset == offset:
				atOffset = append(atOffset, s)
				written = max(written, s.Return)
			case m.Offset > offset && m.Offset == s.Offset && s.Return < faultTime:
				later = later || a.run.InFinalLog(a.run.SendOf(m.Value))
			}
		})
		if later {
			continued++
		}
	}
	if len(atOffset) == 0 || written >= faultTime {
		return false
	}
	// A stale tail is normal until its replica follows the new leader again, which the fault may prevent.
	settle := int64(a.guarantee.Restarts) + checker.Fenced
	settled := written < faultTime-settle && !a.run.Timeline.Any(timeline.Between(faultTime-settle, faultTime-1))
	if len(atOffset) == 1 {
		scan, _ := part.ScanOf(damagedNode)
		intact := slices.ContainsFunc(scan.Reads, func(i int32) bool { return hasValue(a.run.Reads[i].Msgs, atOffset[0].Value) })
		return intact && (settled || atOffset[0].Full())
	}
	return settled || continued == len(atOffset)
}

// storedTwice reports whether more than one copy of a duplicate stayed in the log.
func (a anomaly) storedTwice() bool {
	if len(a.Values) == 0 {
		return false
	}
	send := a.run.SendOf(a.Values[0])
	kept := slices.DeleteFunc(slices.Clone(a.Offsets), func(offset int64) bool { return a.losses.FinalSend(a.Part, offset) != send })
	return send >= 0 && len(slices.Compact(kept)) > 1 || len(a.finalOffsets(a.Part, a.Values[0])) > 1
}

// isRemoved reports whether retention or compaction may have removed a message before the final read.
func (f *runFacts) isRemoved(value int64) bool {
	i := f.run.SendOf(value)
	return i >= 0 && f.run.Sends[i].Removed
}

// readTwice reports whether one response has more than one copy of a duplicate.
func (a anomaly) readTwice() bool {
	isCopy := func(m histories.Message) bool { return m.Value == a.Values[0] }
	return slices.ContainsFunc(a.Witnesses, func(w int64) bool {
		op := a.run.Op(w)
		return op != nil && slices.ContainsFunc(op.Msgs[slices.IndexFunc(op.Msgs, isCopy)+1:], isCopy)
	})
}

// isShortReplica reports whether a replica diverges because it lacks a message of the final log.
func (f *runFacts) isShortReplica(a *checker.Anomaly) bool {
	if len(a.Values) != len(a.Offsets) || len(a.Values) == 0 || f.run.Part(a.Part) == nil {
		return false
	}
	first := slices.Min(a.Offsets)
	endsBefore := func(c recorded.Chain) bool { return c.End <= first }
	if len(f.run.Txns) > 0 && !slices.ContainsFunc(f.run.Part(a.Part).Scans, endsBefore) {
		return false // the replica may have a transaction marker at that offset
	}
	for i, o := range a.Offsets {
		if o == first && !f.inFinalLog(a.Part, o, a.Values[i]) {
			return false
		}
	}
	return true
}

// inFinalLog reports whether the final log of a partition has a value at an offset.
func (f *runFacts) inFinalLog(part int32, offset, value int64) bool {
	return slices.Contains(f.finalOffsets(part, value), offset)
}

// finalOffsets returns the offsets of a value in the final log of a partition.
func (f *runFacts) finalOffsets(id int32, value int64) []int64 {
	if part := f.run.Part(id); part != nil && f.finalOffsetCache[id] == nil {
		final := make(map[int64][]int64)
		for _, c := range part.FinalLog.Chains {
			f.run.Each(c, func(m histories.Message, _ *recorded.Read) {
				if !slices.Contains(final[m.Value], m.Offset) {
					final[m.Value] = append(final[m.Value], m.Offset)
				}
			})
		}
		f.finalOffsetCache[id] = final
	}
	return f.finalOffsetCache[id][value]
}

// findRejectingGroups finds the replication groups in which a replica has, or may have, messages
// that conflict with its leader's. The leader may reject such a replica, which then stops
// replicating every partition.
func (f *runFacts) findRejectingGroups(report *checker.Report) map[int]bool {
	rejected := make(map[int]bool)
	for a := range report.All() {
		if a.Class == checker.ReplicaDivergence && a.Kind != checker.Interim && !f.isShortReplica(a) {
			rejected[f.losses.Group(a.Part)] = true
		}
	}
	for _, part := range f.run.Parts {
		for _, n := range f.run.Members(part) {
			if c, ok := part.ScanOf(n); (!ok || !c.Complete) && !f.run.Flipped(n) {
				rejected[f.losses.Group(part.ID)] = true
			}
		}
	}
	return rejected
}
