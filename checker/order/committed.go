package order

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// maxAbove is how many messages above the committed end one anomaly lists.
const maxAbove = 100

// above reports the messages that r returned from above the committed end that it states.
func (j *judge) above(r *recorded.Read) {
	a := checker.Anomaly{Class: checker.UncommittedRead, Kind: checker.WithinResponse, Part: r.Part, Witnesses: []int64{r.Invoke, r.Done}}
	n := 0
	for _, m := range r.Msgs {
		if m.Offset < r.HW {
			continue
		}
		if n++; n <= maxAbove {
			a.Values, a.Offsets = append(a.Values, m.Value), append(a.Offsets, m.Offset)
		}
	}
	if n == 0 {
		return
	}
	a.Explanation = fmt.Sprintf("process %d read partition %d from %s at %s and got message %d at offset %d, although the response reports high watermark %d",
		r.Proc, r.Part, recorded.OrSystem(r.Node), histories.Seconds(r.Return), a.Values[0], a.Offsets[0], r.HW)
	if n > 1 {
		a.Explanation += fmt.Sprintf(" (%d messages are above it)", n)
	}
	j.set.Add(a)
}

// maxBarren is how many polls of a partition return nothing, though they state that there is
// something, until that is an anomaly: a system may cut an answer short, and has to let its readers
// get on.
const maxBarren = 3

// withheld reports polls that returned nothing from below the committed end that they state.
func (j *judge) withheld(p *recorded.Part, polls []int32) {
	a := checker.Anomaly{Class: checker.UncommittedRead, Kind: checker.WithinResponse, Part: p.ID}
	for _, i := range polls {
		a.Witnesses = append(a.Witnesses, j.v.Reads[i].Invoke, j.v.Reads[i].Done)
	}
	r := &j.v.Reads[polls[0]]
	a.Offsets = []int64{r.From}
	a.Explanation = fmt.Sprintf("%s reported %d as the high watermark of partition %d at %s, but returned no message from offset %d on, in %d polls",
		recorded.OrSystem(r.Node), r.HW, p.ID, histories.Seconds(r.Return), r.From, len(polls))
	j.set.Add(a)
}

// change is a time at which the leadership of a partition may have changed, or in which a node may
// have begun anew: indexes of ops, both included.
type change struct{ from, to int64 }

// tenure is what one node stated of the committed end of a partition since the last change.
type tenure struct {
	changes []change // of the node, in order; none overlaps another
	passed  int      // how many of them were over when it began
	most    []int32  // indexes into Run.Reads: each stated the greatest end so far
}

// falls reports that a node stated a lower committed end than before, though it led, or followed,
// all the time: what is committed stays so. Of reads at the same time either may have been first.
func (j *judge) falls(nodes map[string]*tenure, i int32) {
	r := &j.v.Reads[i]
	if r.HW == histories.Unset || r.Node == "" {
		return
	}
	t := nodes[r.Node]
	if t == nil {
		t = &tenure{changes: j.changes(r.Part, r.Node)}
		nodes[r.Node] = t
	}
	began, _ := slices.BinarySearchFunc(t.changes, r.Done, func(c change, at int64) int { return cmp.Compare(c.from, at) })
	if began > 0 && t.changes[began-1].to > r.Invoke {
		return // the answer may be from before or after
	}
	if began != t.passed {
		t.passed, t.most = began, t.most[:0]
	}
	n, reads := len(t.most), j.v.Reads
	if n == 0 || r.HW > reads[t.most[n-1]].HW {
		t.most = append(t.most, i)
		return
	}
	if r.HW == reads[t.most[n-1]].HW {
		return
	}
	before, _ := slices.BinarySearchFunc(t.most, r.Invoke, func(k int32, at int64) int { return cmp.Compare(reads[k].Done, at) })
	if before == 0 || reads[t.most[before-1]].HW <= r.HW {
		return
	}
	was := &reads[t.most[before-1]]
	j.set.Add(checker.Anomaly{
		Class: checker.UncommittedRead, Kind: checker.AcrossResponses, Part: r.Part,
		Offsets: []int64{was.HW, r.HW}, Witnesses: []int64{was.Invoke, was.Done, r.Invoke, r.Done},
		Explanation: fmt.Sprintf("%s reported %d as the high watermark of partition %d at %s, and only %d at %s, although no other node became leader in between",
			r.Node, was.HW, r.Part, histories.Seconds(was.Return), r.HW, histories.Seconds(r.Return)),
	})
}

// changes returns when a new leadership may have begun for what a node says of a partition: while a
// fault was on that struck the node or the leader, or that moves the leadership; a moment longer if
// somebody else was promoted meanwhile, of whom the node hears only then; between the last fault
// and the note of a promote; and at the end of the load, as the recovery may restart nodes. Where
// nobody noted who leads, any fault may be one.
func (j *judge) changes(part int32, node string) []change {
	e := j.v.Events
	group := histories.GroupOf(part, len(e.Groups()))
	var all []change
	for i := range j.v.Strikes {
		s := &j.v.Strikes[i]
		lead := e.LeaderAt(group, s.Inject)
		if s.Harm != histories.HarmLeadership && lead != "" && len(s.Nodes) > 0 && !slices.Contains(s.Nodes, lead) && !slices.Contains(s.Nodes, node) {
			continue
		}
		to := s.Heal
		switch {
		case !s.Healed():
			to = recorded.Never
		case e.LeaderAt(group, s.Heal) != e.LeaderAt(group, j.calm(s)):
			to = max(to, j.lastRead(s.To+checker.Fenced))
		}
		all = append(all, change{s.Inject, to})
	}
	for i := range e.Notes {
		switch n := &e.Notes[i]; {
		case n.Note == histories.NoteRecovery:
			all = append(all, change{n.Index, n.Index})
		case n.Note == histories.NotePromote && int(n.Part) == group:
			all = append(all, change{struckBefore(e.DisturbingNodes().Strikes, n.Index), n.Index})
		}
	}
	slices.SortFunc(all, func(a, b change) int { return cmp.Compare(a.from, b.from) })
	merged := all[:0]
	for _, c := range all {
		if n := len(merged); n > 0 && c.from <= merged[n-1].to {
			merged[n-1].to = max(merged[n-1].to, c.to)
		} else {
			merged = append(merged, c)
		}
	}
	return merged
}

// calm returns the index of the last op before a strike at which no strike was on, as far as those
// tell that were on when it began: a node that was frozen or cut off then may not know yet who was
// promoted meanwhile.
func (j *judge) calm(s *histories.Strike) int64 {
	at := s.Inject
	for i := range j.v.Strikes {
		if o := &j.v.Strikes[i]; o.Inject < s.Inject && (!o.Healed() || o.Heal > s.Inject) {
			at = min(at, o.Inject)
		}
	}
	return at
}

// lastRead returns the index of the last read that was answered by a time, ns; 0 for none.
func (j *judge) lastRead(by int64) int64 {
	n, _ := slices.BinarySearchFunc(j.v.Reads, by+1, func(r recorded.Read, at int64) int { return cmp.Compare(r.Return, at) })
	if n == 0 {
		return 0
	}
	return j.v.Reads[n-1].Done
}

// struckBefore returns the index of the last injection or heal before an op; 0 for none.
func struckBefore(strikes []histories.Strike, index int64) int64 {
	last := int64(0)
	for i := range strikes {
		for _, at := range []int64{strikes[i].Inject, strikes[i].Heal} {
			if at < index {
				last = max(last, at)
			}
		}
	}
	return last
}
