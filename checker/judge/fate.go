package judge

import (
	"slices"

	"github.com/assay-project/assay/checker"
	logs "github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Fate says whether a message survived: whether it is in its partition's final log, as read at the
// end of the run. The verdict is based on the same log contents.
type Fate struct {
	// Known means that the final log contents are known, and the message was sent early enough to
	// be in them.
	Known bool
	// Held means that the final log contains the message.
	Held bool
	// ByClient means that the final contents come from a client's read, not from a scan of the leader.
	ByClient bool
	// Leader is the partition's last recorded leader, or empty if none was recorded.
	Leader string
}

// FateOf looks up a message in the final log contents of a history.
func FateOf(h histories.Reader, part int32, value int64) Fate {
	run := recorded.Of(h)
	p := run.Part(part)
	if p == nil {
		return Fate{}
	}
	f := Fate{ByClient: p.FinalLog.Known && p.FinalLog.Client, Leader: p.Leader}
	for _, c := range p.FinalLog.Chains {
		run.Each(c, func(m histories.Message, _ *recorded.Read) { f.Held = f.Held || m.Value == value })
	}
	f.Known = f.Held || p.FinalLog.Known && !run.SentAfter(value, p)
	return f
}

// FormOf says how an anomaly damaged its partition's log, whichever replica leads at the end:
//
//   - displaced: an older message has the offset of an acknowledged one. A divergence or a
//     duplicate can have this form too.
//   - log-start: a write was lost before any survivor.
//   - later-offsets: a write was lost after a survivor.
//
// It returns "" for other anomalies, and for a workload without a log.
func FormOf(h histories.Reader, a *checker.Anomaly) string {
	run := recorded.Of(h)
	if run.Part(a.Part) == nil {
		return ""
	}
	switch partition := logs.Of(run, a.Part); {
	case a.Class == checker.LostWrite && len(a.Values) > 0:
		return partition.Damage().FormOf(a.Values[0]).String()
	case a.Class != checker.ReplicaDivergence && a.Class != checker.Duplicate:
	case len(a.Offsets) > 0 && partition.Damage().IsDisplaced(slices.Min(a.Offsets)):
		return logs.Displaced.String()
	}
	return ""
}
