package report

import (
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// MessageView is the JSON object of `assay show --message VALUE --json`.
type MessageView struct {
	Value  int64  `json:"value"`
	Part   int32  `json:"partition"`
	Offset *int64 `json:"offset"` // nil if it is unknown
	Fate   string `json:"fate"`
	// Cause is the cause of this one message, or nil. Incidents has the numbers of its incidents.
	Cause     *judge.Cause `json:"cause,omitempty"`
	Incidents []int        `json:"incidents"`
	// AcknowledgedMS is the time of the first acknowledgement since the start of the run, or nil.
	AcknowledgedMS *float64      `json:"acknowledged_ms"`
	Disks          messageCopies `json:"disks"`
	// Entries has the operations and faults. Warning also marks a read that missed the message.
	Entries []WindowEntry `json:"entries"`
}

// View returns the trace in the form that is printed as JSON.
func (l *MessageLife) View() MessageView {
	v := MessageView{Value: l.Value, Part: l.Part, Fate: l.Judgement, Incidents: []int{}, Disks: l.copies}
	if l.Offset != histories.Unset {
		v.Offset = new(l.Offset)
	}
	if l.Cause.Text != "" {
		v.Cause = new(l.Cause)
	}
	if l.Incident != nil {
		v.Incidents = append(v.Incidents, l.Incident.Number)
	}
	for _, in := range l.OtherIncidents {
		v.Incidents = append(v.Incidents, in.Number)
	}
	if ack := l.sendOp(histories.OK); ack != nil {
		v.AcknowledgedMS = new(nsToMS(ack.Time))
	}
	for i := range l.Lines {
		v.Entries = append(v.Entries, l.entryOf(&l.Lines[i]))
	}
	return v
}

func (l *MessageLife) entryOf(line *LifeLine) WindowEntry {
	if line.Fault {
		return faultEntry(&line.Op)
	}
	e := opEntry(&line.Op, focusMessage{l.Value, l.Offset})
	e.Text += l.annotation(line)
	e.Warning = e.Warning || line.Missed
	return e
}
