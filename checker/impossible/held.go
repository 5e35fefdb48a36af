package impossible

import (
	"sort"

	"github.com/assay-project/assay/histories"
)

// reach says that from a time on, a node knew that its copy of a partition ends at an offset or
// later. An end of 0 says nothing.
type reach struct{ time, end int64 }

// copyID is a node's copy of a partition, as event logs name it.
type copyID struct {
	node  string
	topic uint64
	part  int32
}

// reaches is how far a copy reached.
type reaches struct {
	written, known int64
	all            []reach
}

// holds reports whether the event logs show that the node of a poll had everything before the
// poll's offset, from the request to the answer. Then no fault excuses a refusal.
func (j *judge) holds(inv, done *histories.Op) bool {
	topic, part := j.logOf(inv)
	all := j.copies[copyID{done.Node, topic, part}].all
	i := sort.Search(len(all), func(i int) bool { return all[i].time >= inv.Time }) - 1
	if i < 0 {
		return false
	}
	for ; i < len(all) && all[i].time <= done.Time; i++ {
		if all[i].end < max(inv.From, 1) {
			return false
		}
	}
	return true
}

// replay goes through the event logs once, for all copies.
func (j *judge) replay() {
	j.copies, j.leads = make(map[copyID]reaches), make(map[copyID][]lead)
	for _, e := range j.v.NodeLog().All(histories.NodeOpened, histories.NodeCut, histories.NodeBegun, histories.NodeAppended,
		histories.NodeLed, histories.NodeAssigned, histories.NodeAcknowledged, histories.NodeServed) {
		if j.noteLead(e); e.Kind == histories.NodeAssigned {
			continue
		}
		if e.Kind == histories.NodeAppended && e.Makes != 0 {
			j.made = append(j.made, *e)
		}
		if at := (copyID{e.Node, e.Topic, e.Part}); e.Topic != 0 {
			j.copies[at] = j.copies[at].take(e)
		} else if e.Kind != histories.NodeAppended && e.Kind != histories.NodeAcknowledged && e.Kind != histories.NodeServed {
			for at, r := range j.copies { // the partitions share a log
				if at.node == e.Node {
					j.copies[at] = r.take(e)
				}
			}
		}
	}
}

// take takes an event. A node learns of a batch some time after its disk has it. It certainly has
// when it begins to lead, or shows the batch to a client.
func (r reaches) take(e *histories.NodeEvent) reaches {
	before := r.known
	switch e.Kind {
	case histories.NodeAppended:
		if e.Makes == 0 {
			r.written = e.Last + 1
		}
	case histories.NodeLed:
		r.known = r.written
	case histories.NodeAcknowledged, histories.NodeServed:
		r.known = max(r.known, min(e.Offset+1, r.written))
	default:
		r.written, r.known = 0, 0
	}
	if r.known != before {
		r.all = append(r.all, reach{e.Time, r.known})
	}
	return r
}

// logOf returns how event logs name the partition of an op. The topic is 0 if that is not certain:
// several topics had its name.
func (j *judge) logOf(op *histories.Op) (topic uint64, part int32) {
	firsts := j.v.Firsts[op.Topic]
	if j.v.NodeLog() == nil || len(firsts) != 1 || j.v.Events.Interrupted() { // only the final reads name every partition
		return 0, 0
	}
	if j.copies == nil {
		j.replay()
	}
	for i := range j.made {
		e := &j.made[i]
		if e.Makes == topic || e.Name != op.Topic && (op.Topic != "" || e.Name == "__consumer_offsets") {
			continue
		}
		if topic != 0 {
			return 0, 0
		}
		topic = e.Makes
	}
	return topic, op.Part - firsts[0]
}
