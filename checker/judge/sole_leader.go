package judge

// A leader that only appends to its log has one message at each offset, whatever is lost later.

import (
	"slices"

	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// ruleOnOffsetConflict rules on responses that disagree about an offset. The anomaly names only the
// first message at that offset, so each response is compared with all acknowledgements of it.
func (a anomaly) ruleOnOffsetConflict() ruling {
	r := a.rulingFromLostRecord()
	if r.Status == losses.Forbidden || a.nodeLogs() != nil || len(a.Offsets) != 1 {
		return r
	}
	offset := a.Offsets[0]
	for _, index := range a.Witnesses {
		if a.run.Invocation(index) == nil {
			continue
		}
		done := a.run.Op(index)
		shown := a.sendShownAt(done, offset)
		for _, acked := range a.acksByOffset()[partitionOffset{a.Part, offset}] {
			if shown != nil && shown.Value != acked.Value && acked.Node == done.Node {
				r = losses.Strictest(r, a.restrictIfSoleLeader(acked, shown, done, r))
			}
		}
	}
	return r
}

// restrictIfSoleLeader returns r, unless a node led throughout, while it acknowledged one message and
// showed another at the same offset.
func (a anomaly) restrictIfSoleLeader(acked, shown *recorded.Send, done *histories.Op, r ruling) ruling {
	node, from, to := done.Node, min(acked.Call, shown.Call), max(acked.Return, done.Time)
	switch {
	case !a.losses.AppearsToLead(node, a.Part, from, to), a.losses.MayLoseAnything(a.Part, to):
		return r
	case shown.Type == histories.OK && shown.Node == node && a.losses.OnlyAppended(node, a.Part, from, to):
		return ruling{DenialReason: node + " had two messages at that offset, although it remained leader and lost no data"}
	}
	return r.Unproven() // it may have been deposed, unnoticed by any client
}

// sendShownAt returns the send of the message that a response places at an offset, or nil.
func (f *runFacts) sendShownAt(done *histories.Op, offset int64) *recorded.Send {
	if i := slices.IndexFunc(done.Msgs, func(m histories.Message) bool { return m.Offset == offset }); i >= 0 {
		return f.sendOf(done.Msgs[i].Value)
	}
	if done.F == histories.Send && done.Offset == offset {
		return f.sendOf(done.Value)
	}
	return nil
}

// indexAcks returns the acknowledged sends by their offsets.
func indexAcks(run *recorded.Run) map[partitionOffset][]*recorded.Send {
	acks := make(map[partitionOffset][]*recorded.Send)
	for i := range run.Sends {
		if s := &run.Sends[i]; s.Type == histories.OK && s.Offset != histories.Unset {
			at := partitionOffset{s.Part, s.Offset}
			acks[at] = append(acks[at], s)
		}
	}
	return acks
}
