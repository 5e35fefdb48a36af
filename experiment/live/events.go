// Tracks the events that the next window needs. A window is a self-contained history of the recent
// operations, which is checked while the run continues. Events are its entries that do not come
// from clients: fault injections, heals, and the harness's notes and observations of the cluster.

package live

import (
	"slices"

	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/histories"
)

// maxEvents bounds the tracked events, apart from active faults.
const maxEvents = 5000

func (t *tracker) addEvent(op *histories.Op) {
	switch {
	case op.F != histories.Note, op.Fault == histories.NoteDoubt, op.Event != nil && len(op.Event.Observations) > 0:
		t.events = append(t.events, *op)
	case op.Fault == histories.NoteLoad: // each window gets its own end-of-workload note
	case op.Fault == histories.NoteRecovery && op.Err == "":
	case len(t.parts) == 0, op.Fault == external.NoteRemoval:
		t.runNotes = append(t.runNotes, *op)
	default:
		t.events = append(t.events, *op)
	}
}

// trimEvents discards the events before a time. An injection is kept until its heal event is
// discarded.
func (t *tracker) trimEvents(before int64) {
	if n := len(t.events) - maxEvents; n > 0 {
		before = max(before, t.events[n].Time)
	}
	healed := make(map[int]bool)
	for i := range t.events {
		if op := &t.events[i]; op.F == histories.Heal && op.Event != nil && op.Time < before {
			healed[op.Event.Strike] = true
		}
	}
	t.events = slices.DeleteFunc(t.events, func(op histories.Op) bool {
		if op.F == histories.Inject && op.Event != nil {
			return healed[op.Event.Strike]
		}
		return op.Time < before
	})
}

// rebaseEvent returns a copy of an event whose times count from origin. Earlier times become 0.
func rebaseEvent(e histories.Event, origin int64) *histories.Event {
	e.Observations = slices.Clone(e.Observations)
	for i := range e.Observations {
		o := &e.Observations[i]
		o.Asked, o.Answered = max(0, o.Asked-origin), max(0, o.Answered-origin)
	}
	if a := e.Apart; a != nil {
		e.Apart = &histories.Apart{From: max(0, a.From-origin), To: max(0, a.To-origin), Sides: a.Sides}
	}
	return &e
}
