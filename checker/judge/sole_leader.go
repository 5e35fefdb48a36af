package judge

// A leader that only appends to its log has one message at each offset, whatever is lost later.

import (
	"cmp"
	"slices"
	"sort"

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
	for _, shown := range a.responsesAt(offset) {
		for _, acked := range a.acksByOffset()[partitionOffset{a.Part, offset}] {
			if shown.send.Value != acked.Value && acked.Node == shown.node {
				r = losses.Strictest(r, a.restrictIfSoleLeader(acked, shown, r))
			}
		}
	}
	return r
}

// placement is a response that shows a message at an offset.
type placement struct {
	send *recorded.Send
	node string
	time int64
}

// responsesAt returns the witnesses that show one of the anomaly's messages at an offset. It unpacks no
// op, because a long read is a witness for each of its offsets.
func (a anomaly) responsesAt(offset int64) (all []placement) {
	for _, value := range a.Values {
		if s := a.sendOf(value); s != nil && s.Offset == offset && slices.Contains(a.Witnesses, s.Done) {
			all = append(all, placement{s, s.Node, s.Return})
		}
	}
	for _, index := range a.Witnesses {
		i, isRead := sort.Find(len(a.run.Reads), func(i int) int { return cmp.Compare(index, a.run.Reads[i].Done) })
		if !isRead {
			continue
		}
		r := &a.run.Reads[i]
		k, found := sort.Find(len(r.Msgs), func(k int) int { return cmp.Compare(offset, r.Msgs[k].Offset) })
		if found && a.sendOf(r.Msgs[k].Value) != nil {
			all = append(all, placement{a.sendOf(r.Msgs[k].Value), r.Node, r.Return})
		}
	}
	return all
}

// restrictIfSoleLeader returns r, unless a node led throughout, while it acknowledged one message and
// showed another at the same offset.
func (a anomaly) restrictIfSoleLeader(acked *recorded.Send, shown placement, r ruling) ruling {
	node, from, to := shown.node, min(acked.Call, shown.send.Call), max(acked.Return, shown.time)
	wasTakenForRetry := func(s *recorded.Send) bool { // see losses.ReusedEpoch
		_, ok := a.lifetimes.Deduplicated(s.Value)
		return ok
	}
	switch {
	case !a.losses.AppearsToLead(node, a.Part, from, to), a.losses.MayLoseAnything(a.Part, to):
		return r
	case wasTakenForRetry(acked), wasTakenForRetry(shown.send):
		return r
	case shown.send.Type == histories.OK && shown.send.Node == node && a.losses.OnlyAppended(node, a.Part, from, to):
		return ruling{DenialReason: node + " had two messages at that offset, although it remained leader and lost no data"}
	}
	return r.Unproven() // it may have been deposed, unnoticed by any client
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
