package keys

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// swapped reports that a partition has a message behind one of the same key that was sent after its
// acknowledgement.
func (j *judge) swapped(late, before int32) {
	a, b := &j.v.Sends[late], &j.v.Sends[before]
	at, above := j.places[late], j.places[before]
	j.set.Add(checker.Anomaly{
		Class: checker.NonmonotonicKey, Part: a.Part, Values: []int64{a.Value, b.Value}, Offsets: []int64{at.offset, above.offset},
		Witnesses: []int64{a.Invoke, a.Done, b.Invoke, b.Done, at.read.Invoke, at.read.Done, above.read.Invoke, above.read.Done},
		Explanation: fmt.Sprintf("partition %d has message %d of key %d (%d) at offset %d, and message %d (%d) after it at offset %d, although message %[6]d was acknowledged at %[9]s, before message %[2]d was sent",
			a.Part, b.Nth, b.Key, b.Value, above.offset, a.Nth, a.Value, at.offset, histories.Seconds(a.Return)),
	})
}

// overtaken reports that a consumer got a message after one of the same key that was sent after its
// acknowledgement, from another partition.
func (j *judge) overtaken(late, before receipt) {
	acked, sent := j.messages[late.message].acked, j.first(&j.messages[before.message])
	j.set.Add(checker.Anomaly{
		Class: checker.NonmonotonicKey, Part: apart, Values: []int64{late.send.Value, before.send.Value},
		Witnesses: []int64{
			acked.Invoke, acked.Done, sent.Invoke, sent.Done, before.send.Invoke, before.send.Done,
			before.read.Invoke, before.read.Done, late.read.Invoke, late.read.Done,
		},
		Explanation: fmt.Sprintf("process %d read message %d of key %d (%d) from partition %d at %s, and message %d (%d) from partition %d only at %s, although message %[7]d was acknowledged at %[11]s, before message %[2]d was sent",
			late.read.Proc, sent.Nth, sent.Key, before.send.Value, before.read.Part, histories.Seconds(before.read.Return),
			acked.Nth, late.send.Value, late.read.Part, histories.Seconds(late.read.Return), histories.Seconds(acked.Return)),
	})
}

// twice reports messages that were sent again because nobody knew what had become of them, and that
// are there more than once. A message that was refused, and is there, is an aborted-read; one that
// was sent again after an acknowledgement is there twice because its sender wanted that.
func (j *judge) twice() {
	for i := range j.messages {
		m := &j.messages[i]
		there := slices.DeleteFunc(slices.Clone(m.tries), func(s int32) bool {
			return j.places[s].read == nil || j.v.Sends[s].Type == histories.Fail
		})
		known := func(s int32) bool { return j.v.Sends[s].Type != histories.Info }
		if n := len(there); n > 1 && !slices.ContainsFunc(there[:n-1], known) {
			j.duplicate(there)
		}
	}
}

func (j *judge) duplicate(there []int32) {
	first := &j.v.Sends[there[0]]
	a := checker.Anomaly{Class: checker.Duplicate, Part: first.Part}
	var where []string
	for _, i := range there {
		s, at := &j.v.Sends[i], j.places[i]
		if s.Part != first.Part {
			a.Part = apart
		}
		a.Values, a.Offsets = append(a.Values, s.Value), append(a.Offsets, at.offset)
		a.Witnesses = append(a.Witnesses, s.Invoke, s.Done, at.read.Invoke, at.read.Done)
		where = append(where, fmt.Sprintf("as %d at offset %d of partition %d", s.Value, at.offset, s.Part))
	}
	a.Explanation = fmt.Sprintf("message %d of key %d was retried after an indeterminate send, and is now stored %d times: %s",
		first.Nth, first.Key, len(there), strings.Join(where, ", and "))
	j.set.Add(a)
}
