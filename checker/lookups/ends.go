package lookups

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// ends are the committed ends that polls of one partition stated, of those that have to be fresh.
type ends struct {
	before []stated // by completion: each has the poll of the greatest end until then
	after  []stated // by invocation: each has the poll of the least end from then on
}

// stated is a poll, and the index of the op that orders it.
type stated struct {
	at int64
	*recorded.Read
}

func newEnds(j *judge, p *recorded.Part) ends {
	e := ends{before: make([]stated, 0, len(p.Reads)), after: make([]stated, 0, len(p.Reads))}
	for _, i := range p.Reads {
		if r := &j.v.Reads[i]; r.F == histories.Poll && r.HW != histories.Unset && j.cfg.Fresh(r.Part, r.Call, r.Return) {
			e.before, e.after = append(e.before, stated{r.Done, r}), append(e.after, stated{r.Invoke, r})
		}
	}
	for i := 1; i < len(e.before); i++ {
		if e.before[i-1].HW > e.before[i].HW {
			e.before[i].Read = e.before[i-1].Read
		}
	}
	slices.SortFunc(e.after, func(a, b stated) int { return cmp.Compare(a.at, b.at) })
	for i := len(e.after) - 2; i >= 0; i-- {
		if e.after[i+1].HW < e.after[i].HW {
			e.after[i].Read = e.after[i+1].Read
		}
	}
	return e
}

// contradicted reports an end that is below the one that an earlier poll stated, or above that of a
// later one: what is committed stays so.
func (j *judge) contradicted(l *recorded.List, e ends) {
	if i := place(e.before, l.Invoke); i > 0 && e.before[i-1].HW > l.Offset {
		j.disagree(l, e.before[i-1].Read, "before")
	} else if i := place(e.after, l.Done); i < len(e.after) && e.after[i].HW < l.Offset {
		j.disagree(l, e.after[i].Read, "later")
	}
}

// uncommitted reports the offset of a time that a later poll does not count as committed yet.
func (j *judge) uncommitted(l *recorded.List, e ends) {
	i := place(e.after, l.Done)
	if l.Found == histories.Unset || i == len(e.after) || e.after[i].HW > l.Offset {
		return // without a timestamp, the answer may mean the end
	}
	r := e.after[i].Read
	j.set.Add(checker.Anomaly{
		Class: checker.WrongListOffset, Part: l.Part, Offsets: []int64{l.Offset}, Witnesses: []int64{l.Invoke, l.Done, r.Invoke, r.Done},
		Explanation: fmt.Sprintf("%s returned offset %d of partition %d for %s at %s, although %s reported end offset %d to process %d, which polled later, at %s",
			recorded.OrSystem(l.Node), l.Offset, l.Part, asked(l), histories.Seconds(l.Return), recorded.OrSystem(r.Node), r.HW, r.Proc, histories.Seconds(r.Return)),
	})
}

// place returns how many polls come before an op.
func place(all []stated, op int64) int {
	i, _ := slices.BinarySearchFunc(all, op, func(s stated, op int64) int { return cmp.Compare(s.at, op) })
	return i
}

func (j *judge) disagree(l *recorded.List, r *recorded.Read, when string) {
	j.set.Add(checker.Anomaly{
		Class: checker.WrongListOffset, Part: l.Part, Offsets: []int64{max(l.Offset, r.HW) - 1}, Witnesses: []int64{l.Invoke, l.Done, r.Invoke, r.Done},
		Explanation: fmt.Sprintf("%s reported %d as the end offset of partition %d at %s, although %s reported %d to process %d, which polled %s, at %s",
			recorded.OrSystem(l.Node), l.Offset, l.Part, histories.Seconds(l.Return), recorded.OrSystem(r.Node), r.HW, r.Proc, when, histories.Seconds(r.Return)),
	})
}
