package keys

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// consumer is a process that polls. What it got from one partition before it got something from
// another one, it got first: a process does one thing at a time.
type consumer struct {
	next map[int32]int64 // by partition, the offset after the highest one that it got
	got  map[int32]bool  // messages
	from map[source][]receipt
	of   map[int64][]int32 // by key, the partitions of its sources
}

// source is a partition from which a consumer got messages of a key.
type source struct {
	key  int64
	part int32
}

// receipt is a message that a consumer got. Of those from one source only the ones are kept that
// were sent later than all before them.
type receipt struct {
	message int32
	send    *recorded.Send // the try that it got
	read    *recorded.Read
}

// read reports messages that a consumer got from one partition after a later one of the same key
// from another partition. Where it goes back to older offsets, or asks for them again, that is its
// own doing.
func (j *judge) read() {
	consumers := make(map[int]*consumer)
	for i := range j.v.Reads {
		r := &j.v.Reads[i]
		if r.F != histories.Poll {
			continue
		}
		c := consumers[r.Proc]
		if c == nil {
			c = &consumer{next: make(map[int32]int64), got: make(map[int32]bool), from: make(map[source][]receipt), of: make(map[int64][]int32)}
			consumers[r.Proc] = c
		}
		for _, m := range r.Msgs {
			if m.Offset < c.next[r.Part] {
				continue
			}
			c.next[r.Part] = m.Offset + 1
			if s := j.v.SendOf(m.Value); s >= 0 && j.of[s] >= 0 && j.v.Sends[s].Part == r.Part {
				j.receive(c, receipt{j.of[s], &j.v.Sends[s], r})
			}
		}
	}
}

// receive notes that a consumer got a message. It counts when it comes for the first time.
func (j *judge) receive(c *consumer, now receipt) {
	m := &j.messages[now.message]
	if m.acked == nil || c.got[now.message] {
		return
	}
	c.got[now.message] = true
	here := source{now.send.Key, now.send.Part}
	for _, part := range c.of[here.key] {
		if part == here.part || m.late {
			continue
		}
		earlier := c.from[source{here.key, part}]
		if i := sort.Search(len(earlier), func(i int) bool { return j.before(m, &j.messages[earlier[i].message]) }); i < len(earlier) {
			m.late = true // once, however many consumers see it
			j.overtaken(now, earlier[i])
		}
	}
	if !slices.Contains(c.of[here.key], here.part) {
		c.of[here.key] = append(c.of[here.key], here.part)
	}
	if all := c.from[here]; len(all) == 0 || j.first(m).Invoke > j.first(&j.messages[all[len(all)-1].message]).Invoke {
		c.from[here] = append(all, now)
	}
}
