package judge

// A truncation removes the tail of a log. It does not explain that a read lacks a record, but has
// later ones.

import (
	"slices"

	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// restrictIfHole returns r, the ruling on a skipped record, unless the read shows a hole in its place.
func (a anomaly) restrictIfHole(read *recorded.Read, s *recorded.Send, offset int64, r ruling) ruling {
	if a.nodeLogs() != nil { // the invariants compare the read with its log
		return r
	}
	mayHideEntries := len(a.run.Txns) > 0 || a.guarantee.Compacts || a.run.MayOmit(read, histories.Message{Offset: offset, Value: s.Value})
	if r.Status == losses.Forbidden || mayHideEntries || offset < read.From || !a.losses.LosesOnlyTails(a.Part, read.Return) {
		return r
	}
	next := slices.IndexFunc(read.Msgs, func(m histories.Message) bool { return m.Offset > offset })
	switch {
	case next < 0, a.hasOffsetGaps():
		return r
	case s.Offset == offset && a.followsInOneLog(s, read.Msgs[next]):
		return ruling{DenialReason: "the read has a later message of the same log, and a truncation leaves no hole"}
	}
	return r.Unproven() // a lost log may have had the run's only gap
}

// followsInOneLog reports whether a leader appended m to a log that had the record of s.
func (a anomaly) followsInOneLog(s *recorded.Send, m histories.Message) bool {
	later := a.sendOf(m.Value)
	return later != nil && later.Offset == m.Offset && later.Node == s.Node &&
		a.losses.OnlyAppended(s.Node, a.Part, min(s.Call, later.Call), max(s.Return, later.Return))
}

// finalLogsHaveGaps reports whether the system is seen to use offsets for anything but messages.
func finalLogsHaveGaps(run *recorded.Run) bool {
	return slices.ContainsFunc(run.Reads, func(r recorded.Read) bool {
		return r.F == histories.Final && r.Next()-r.From > int64(len(r.Msgs))
	})
}
