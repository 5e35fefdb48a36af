package replay

import (
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Events is a sequence of node events. It refers to the event log and copies no event.
type Events struct {
	log      *recorded.NodeLog
	selected []int32 // indexes in log; nil: all
	skip     int
}

// EventsOf returns all events of an event log, which may be nil.
func EventsOf(log *recorded.NodeLog) Events { return Events{log: log} }

// ByPartition splits the events of nodes that have a log for each partition. Replaying the parts
// one after another needs less memory. It also returns the topics, which no single part has.
func ByPartition(log *recorded.NodeLog) (parts []Events, topics Topics) {
	index := make(map[LogID]int)
	for i, e := range log.All() {
		topics.add(e)
		if e.Topic == 0 {
			continue // the topic was deleted
		}
		id := LogID{e.Topic, e.Part}
		k, ok := index[id]
		if !ok {
			k = len(parts)
			index[id] = k
			parts = append(parts, Events{log: log})
		}
		parts[k].selected = append(parts[k].selected, int32(i))
	}
	return parts, topics
}

// Len returns the number of events.
func (v Events) Len() int {
	if v.selected != nil {
		return len(v.selected) - v.skip
	}
	return v.log.Len() - v.skip
}

// Skip returns the sequence without its first n events.
func (v Events) Skip(n int) Events {
	v.skip += n
	return v
}

// All iterates over the events and their indexes. An event is valid only until the next one.
func (v Events) All(yield func(int, *histories.NodeEvent) bool) {
	get := v.log.Cursor()
	for i := range v.Len() {
		at := v.skip + i
		if v.selected != nil {
			at = int(v.selected[at])
		}
		if !yield(i, get(at)) {
			return
		}
	}
}

// Voters returns the nodes in an event's Voters field.
func Voters(e *histories.NodeEvent) []string {
	if e.Voters == "" {
		return nil
	}
	return strings.Split(e.Voters, ",")
}

// NodeName returns the name of the node that events refer to by a number, or "" if there is none.
func NodeName(number int64) string {
	if number <= 0 {
		return ""
	}
	return "n" + strconv.FormatInt(number, 10)
}

// Topic is one incarnation of a topic. A topic that is created again gets a new ID.
type Topic struct {
	ID      uint64
	Name    string
	Created int64 // time at which the first replica had the entry that creates it
}

// HoldsOffsets reports whether this is the internal topic of the consumer groups.
func (t Topic) HoldsOffsets() bool { return t.Name == "__consumer_offsets" }

// HoldsTransactions reports whether this is the state log of the transaction coordinators.
func (t Topic) HoldsTransactions() bool { return t.Name == "__transaction_state" }

// Internal reports whether only coordinators write to the topic.
func (t Topic) Internal() bool { return t.HoldsOffsets() || t.HoldsTransactions() }

// Topics are topics in order of creation.
type Topics []Topic

// TopicsOf returns all topics of an event log without replaying it.
func TopicsOf(log *recorded.NodeLog) (topics Topics) {
	for _, e := range log.All(histories.NodeAppended, histories.NodeFound) {
		topics.add(e)
	}
	return topics
}

// ByID returns a topic, or the zero Topic if the ID is unknown.
func (ts Topics) ByID(id uint64) Topic {
	if i := slices.IndexFunc(ts, func(t Topic) bool { return t.ID == id }); i >= 0 {
		return ts[i]
	}
	return Topic{}
}

func (ts *Topics) add(e *histories.NodeEvent) {
	if e.Makes != 0 && ts.ByID(e.Makes).ID == 0 {
		*ts = append(*ts, Topic{ID: e.Makes, Name: e.Name, Created: e.Time})
	}
}
