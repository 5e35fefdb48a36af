// This file tells from the event logs when a node knew that it did not lead. A leader that was
// replaced and has not heard of that still counts as one.

package impossible

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/histories"
)

// lead is a time in which a node may have taken itself for the leader of a log, in ns.
type lead struct{ epoch, from, to int64 }

// noteLead takes an event. A lead is certainly over when the node starts as a follower, hears of
// another leader, or stores an entry of a later epoch.
func (j *judge) noteLead(e *histories.NodeEvent) {
	if e.Kind == histories.NodeAcknowledged || e.Kind == histories.NodeServed { // most are
		return
	}
	at := copyID{e.Node, e.Topic, e.Part}
	all, shared := j.leads[copyID{node: e.Node}]
	if !shared {
		all = j.leads[at]
	}
	if len(all) > 0 {
		if l := &all[len(all)-1]; l.to == histories.Never && l.endsWith(e) {
			l.to = e.Time
		}
	}
	if e.Kind == histories.NodeLed {
		j.leads[at] = append(j.leads[at], lead{e.Epoch, e.Time, histories.Never})
	}
}

func (l *lead) endsWith(e *histories.NodeEvent) bool {
	switch e.Kind {
	case histories.NodeOpened:
		return !e.Leading
	case histories.NodeAssigned:
		return e.Node != fmt.Sprint("n", e.Leader)
	case histories.NodeAppended:
		return e.Epoch > l.epoch
	default:
		return e.Kind == histories.NodeLed
	}
}

// follows reports whether the node that answered an op did not lead its partition at any time
// from the request to the answer.
func (j *judge) follows(inv, done *histories.Op) bool {
	if j.v.NodeLog() == nil {
		return false
	}
	if j.copies == nil {
		j.replay()
	}
	led := func(at copyID) bool {
		return slices.ContainsFunc(j.leads[at], func(l lead) bool { return l.from <= done.Time && l.to >= inv.Time })
	}
	if led(copyID{node: done.Node}) {
		return false
	}
	if topic, part := j.logOf(inv); topic != 0 {
		return !led(copyID{done.Node, topic, part})
	}
	for at := range j.leads { // any of its logs may be that of the op
		if at.node == done.Node && led(at) {
			return false
		}
	}
	return true
}
