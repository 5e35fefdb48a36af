package replay

import (
	"sort"

	"github.com/assay-project/assay/histories"
)

// KnownEnds tracks over time a lower bound of the log end offset that each node knew it had. The
// bound lags behind the disk: a node is certain to know of a batch only when it becomes the leader,
// or acknowledges or serves the batch. It does not need the Contents level of detail.
type KnownEnds map[*Replica]map[LogID]*knownEnd

// knownEnd is the bound for one partition of a replica. Zero means that nothing is known.
type knownEnd struct {
	written, known int64
	changes        []endOffset
}

// Track updates the bounds with an event that State.Walk yields.
func (k KnownEnds) Track(r *Replica, e *histories.NodeEvent) {
	id := LogID{e.Topic, e.Part}
	switch e.Kind {
	case histories.NodeAppended:
		if e.Topic != 0 && e.Makes == 0 {
			k.getOrCreate(r, id).written = e.Last + 1
		}
	case histories.NodeAcknowledged, histories.NodeServed:
		if end := k[r][id]; end != nil {
			end.set(e.Time, max(end.known, min(e.Offset+1, end.written)))
		}
	case histories.NodeLed:
		for _, end := range k[r] {
			end.set(e.Time, end.written)
		}
	case histories.NodeOpened, histories.NodeCut, histories.NodeBegun:
		for _, end := range k[r] {
			end.written = 0
			end.set(e.Time, 0)
		}
	}
}

// Min returns the lowest bound from one time to another, or 0 if there is none. r may be nil.
func (k KnownEnds) Min(r *Replica, partition LogID, from, to int64) int64 {
	end := k[r][partition]
	if end == nil {
		return 0
	}
	i := sort.Search(len(end.changes), func(i int) bool { return end.changes[i].time >= from })
	if i == 0 {
		return 0
	}
	lowest := end.changes[i-1].offset
	for ; i < len(end.changes) && end.changes[i].time <= to; i++ {
		lowest = min(lowest, end.changes[i].offset)
	}
	return lowest
}

func (k KnownEnds) getOrCreate(r *Replica, id LogID) *knownEnd {
	end := k[r][id]
	if end == nil {
		if k[r] == nil {
			k[r] = make(map[LogID]*knownEnd)
		}
		end = new(knownEnd)
		k[r][id] = end
	}
	return end
}

func (k *knownEnd) set(now, offset int64) {
	if offset != k.known {
		k.known, k.changes = offset, append(k.changes, endOffset{now, offset})
	}
}

// endOffset is a log end offset at a time.
type endOffset struct{ time, offset int64 }
