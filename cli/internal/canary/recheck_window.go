// After a restart, a canary (a long-running check of a cluster) may find that earlier messages are
// lost. This file builds a Window for them: a small synthetic history from which the usual checkers
// report the loss.

package canary

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/histories"
)

// unobservedFault names a placeholder fault, which stands for whatever happened between those sends
// and the read that missed them.
const unobservedFault = "unobserved"

// lossWindow returns a history with the lost sends, followed by a read of each partition that
// returns none of them. topicNote is the history note to add if the whole topic is gone, or empty.
func lossWindow(lost []*ackedSend, restart time.Time, topicNote string) *live.Window {
	var ops histories.History
	add := func(at int64, op histories.Op) {
		op.Time = at
		ops = append(ops, op)
	}
	parts, last := make(map[int32]bool), int64(0)
	for process, a := range lost {
		inv, done := a.ops(process)
		add(min(a.Sent, a.Acked), inv) // the clock may have been set back
		add(a.Acked, done)
		parts[a.Part], last = true, max(last, a.Acked)
	}
	now := max(last, time.Now().UnixNano())
	event := histories.Event{
		Strike:  1,
		Harm:    histories.HarmNone,
		Traits:  histories.Unclassified,
		Outcome: histories.OutcomeEffective,
	}
	gap := histories.NewInject(unobservedFault, event)
	gap.Effect = "the canary was restarted, so the faults of this period are unknown"
	add(last, gap)
	add(min(max(last, restart.UnixNano()), now), histories.NewNote(live.NoteRestart))
	add(now, histories.NewHeal(unobservedFault, event.Strike))
	add(now, histories.NewLoadNote(histories.Load{Done: true}))
	add(now, live.UnmeasuredRecovery())
	for _, part := range slices.Sorted(maps.Keys(parts)) {
		if topicNote != "" {
			note := histories.NewNote(topicNote)
			note.Part = part
			add(now, note)
		}
		read := histories.New(histories.Invoke, live.FirstReaderProcess, histories.Final)
		read.Part, read.From = part, 0
		add(now, read)
		read.Type, read.HW = histories.OK, 0
		add(now, read)
	}
	slices.SortStableFunc(ops, func(a, b histories.Op) int { return cmp.Compare(a.Time, b.Time) })
	origin := ops[0].Time
	for i := range ops {
		ops[i].Index, ops[i].Time = int64(i), ops[i].Time-origin
	}
	return &live.Window{History: ops, Start: time.Unix(0, origin)}
}

// ops returns the invocation and the completion of a send.
func (a *ackedSend) ops(process int) (inv, done histories.Op) {
	inv, done = histories.New(histories.Invoke, process, histories.Send), histories.New(histories.OK, process, histories.Send)
	inv.Part, done.Part, done.Node = a.Part, a.Part, a.Node
	if len(a.Values) == 1 {
		inv.Value, done.Value, done.Offset = a.Values[0], a.Values[0], a.Offsets[0]
		return inv, done
	}
	for i, v := range a.Values {
		inv.Msgs = append(inv.Msgs, histories.Message{Offset: histories.Unset, Value: v})
		done.Msgs = append(done.Msgs, histories.Message{Offset: a.Offsets[i], Value: v})
	}
	return inv, done
}
