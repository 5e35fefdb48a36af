package copies

// This file finds the removals from a queue that were confirmed before they were synced. The disks
// cannot recognize a removal, so any sync during its dequeue may be the one.

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

func (s *check) checkDequeues() {
	q := s.run.Queue()
	for i := range q.Dequeues {
		d := &q.Dequeues[i]
		if d.Type != histories.OK || !mustRemoveCopy(q, d) || s.disks.mayHaveTruncated(d.Value) {
			continue
		}
		removal := &write{value: histories.Unset, sent: d.Call, invoke: d.Invoke}
		c := s.newClaim(removal, response{d.Return, d.Done, d.Node}, Requirement{Synced: s.WhenAcked(0).Synced})
		proof, _ := s.disks.disprove(&c, count{})
		if proof == nil {
			continue
		}
		s.findings.Add(checker.Anomaly{
			Class: checker.EarlyAck, Kind: proof.kind, Values: []int64{d.Value},
			Witnesses: []int64{d.Invoke, d.Done}, At: d.Return, Node: d.Node, Detail: proof.describe(),
			Explanation: fmt.Sprintf("the removal of message %d was confirmed by %s at %s, when %s",
				d.Value, recorded.OrSystem(d.Node), histories.Seconds(d.Return), proof.describe()),
		})
	}
}

// mustRemoveCopy reports whether a dequeue returned a message that was on the disks, and that no other
// dequeue can have removed. Any other removal may need no I/O.
func mustRemoveCopy(q *recorded.Queue, d *recorded.Dequeue) bool {
	enqueue := q.Enqueue(d.Value)
	if enqueue == nil || enqueue.Type != histories.OK || enqueue.Done > d.Invoke {
		return false
	}
	for other := range q.Deliveries(d.Value) {
		if other != d && !other.Abandoned && other.Invoke < d.Done {
			return false
		}
	}
	return true
}

// mayHaveTruncated reports whether a node removed a message by shortening a file. The trace does not
// show when that became durable.
func (ds *disks) mayHaveTruncated(value int64) bool {
	return slices.ContainsFunc(ds.all, func(d disk) bool {
		return slices.ContainsFunc(d.Sightings(value), func(s disktrace.Sighting) bool {
			removal, ok := d.RemovalOf(s)
			return ok && removal.Kind == disktrace.KindTruncate
		})
	})
}
