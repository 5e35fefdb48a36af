package impossible

import (
	"sort"

	"github.com/assay-project/assay/histories"
)

// reach says that from a time on, a node knew that its copy of a partition ends at an offset or
// later. An end of 0 says nothing.
type reach struct{ time, end int64 }

// holds reports whether the event logs show that the node of a poll had everything before the
// poll's offset, from the request to the answer. Then no fault excuses a refusal.
func (j *judge) holds(inv, done *histories.Op) bool {
	at := replica{done.Node, inv.Part}
	all, ok := j.reaches[at]
	if !ok {
		all = j.reached(done.Node, inv)
		j.reaches[at] = all
	}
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

// reached replays a node's log for the partition of an op. A node learns of a batch some time after
// its disk has it. It certainly has when it begins to lead, or shows the batch to a client.
func (j *judge) reached(node string, op *histories.Op) (all []reach) {
	topic, part := j.logOf(op)
	if topic == 0 {
		return nil
	}
	var written, known int64
	for _, e := range j.v.NodeLog().All(histories.NodeOpened, histories.NodeCut, histories.NodeBegun, histories.NodeAppended,
		histories.NodeLed, histories.NodeAcknowledged, histories.NodeServed) {
		own := e.Topic == topic && e.Part == part
		if e.Node != node || !own && e.Topic != 0 { // 0: the partitions share a log
			continue
		}
		before := known
		switch e.Kind {
		case histories.NodeAppended:
			if own && e.Makes == 0 {
				written = e.Last + 1
			}
		case histories.NodeLed:
			known = written
		case histories.NodeAcknowledged, histories.NodeServed:
			if own {
				known = max(known, min(e.Offset+1, written))
			}
		default:
			written, known = 0, 0
		}
		if known != before {
			all = append(all, reach{e.Time, known})
		}
	}
	return all
}

// logOf returns how event logs name the partition of an op. The topic is 0 if that is not certain:
// several topics had its name.
func (j *judge) logOf(op *histories.Op) (topic uint64, part int32) {
	firsts := j.v.Firsts[op.Topic]
	if j.v.NodeLog() == nil || len(firsts) != 1 || j.v.Events.Interrupted() { // only the final reads name every partition
		return 0, 0
	}
	for _, e := range j.v.NodeLog().All(histories.NodeAppended) {
		if e.Makes == 0 || e.Makes == topic || e.Name != op.Topic && (op.Topic != "" || e.Name == "__consumer_offsets") {
			continue
		}
		if topic != 0 {
			return 0, 0
		}
		topic = e.Makes
	}
	return topic, op.Part - firsts[0]
}
