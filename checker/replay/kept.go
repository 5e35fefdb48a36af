package replay

import (
	"slices"
	"sync"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// KeptRecords answers from a run's event log, which it replays on first use. It returns nil unless that
// log is complete. A log without the contents of its batches shows no record as kept.
func KeptRecords(run *recorded.Run) recorded.KeptRecord {
	if run.CompleteNodeLog().Len() == 0 {
		return nil
	}
	index := sync.OnceValues(func() (*Trace, map[entryKey]string) { return TraceOf(run), contentsOf(run.NodeLog()) })
	return func(s *recorded.Send, offset int64) (isStored, isKept bool) {
		trace, contents := index()
		for _, x := range trace.Batches(s.Part, offset) {
			batch, err := histories.ParseBatchContents(contents[entryKey{x.Chain, x.End}])
			if err == nil && slices.Index(batch.Values, s.Value) == int(offset-x.Offset) {
				isAckedWithoutCopy := s.Offset == offset && s.Node != "" && trace.CopyOn(s.Node, x, histories.Never) == nil
				isKept = isKept || trace.lasted(x, run.Part(s.Part).FinalLog.Chains)
				isStored = isStored || isKept || !isAckedWithoutCopy
			}
		}
		return isStored, isKept
	}
}

// lasted reports whether a replica had an entry until its removal or the end of the run. The copy of a
// replica that never rejoined does not count if the nodes of the final log lack it.
func (t *Trace) lasted(x *Entry, finalLog []recorded.Chain) bool {
	mayCover := func(read recorded.Chain) bool {
		r := x.Writer.Group.Replica(read.Node)
		return r == nil || r.Covers(x)
	}
	hasLastingCopy := slices.ContainsFunc(t.Copies(x), func(c *Copy) bool { return c.Ending == Kept || c.Ending == Removed })
	return hasLastingCopy && (len(finalLog) == 0 || slices.ContainsFunc(finalLog, mayCover))
}

// entryKey identifies an entry by the hash of its log, and its end.
type entryKey struct {
	chain uint64
	end   int64
}

func contentsOf(log *recorded.NodeLog) map[entryKey]string {
	all := make(map[entryKey]string)
	for _, e := range log.All(histories.NodeAppended, histories.NodeFound) {
		if e.Contents != "" {
			all[entryKey{e.Chain, e.End}] = e.Contents
		}
	}
	return all
}
