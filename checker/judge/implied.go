package judge

import (
	"math"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// permits decides for every anomaly whether the contract permits it.
//
// An event excuses only what it can have caused (contract.Span): nothing in another replication
// group, nothing that was complete before, and of a log only what the event can have taken. So each
// message that vanished is held against the events by itself. It vanished when it was acknowledged
// or read at some offset, or a read stated a committed end above it, and it is absent from the end
// state of its partition.
//
// Where the loss of messages is permitted, what it implies is permitted *for the same messages*
// (checker.Follower). Messages that vanished together make a range of offsets; others are written
// there afterwards. So an anomaly of an implied class is permitted if it concerns a vanished
// message, or only offsets within ranges of vanished messages of its partition. Of a poll-skip
// every message that was skipped counts, and as a replica diverges from one offset on, of a
// replica-divergence what is at the first; an anomaly that names neither messages nor offsets is
// permitted if any message of its partition vanished.
//
// A message that a retry stored twice may have lost one copy: then the place of the other one needs
// no excuse. One that is not where its acknowledgement put it for another reason follows from no
// loss.
//
// If only visible=appended is what permits it (rolled-back-read but not lost-write), only messages
// count that were not strongly acknowledged. An anomaly that names a strongly acknowledged one that
// nothing excuses is excluded. If a partition's end state is unknown, nothing can be said about its
// messages; then the class is what counts, and the verdict is unknown for the missing read anyway.
// So is that of a nonmonotonic-send there: a send that takes the offset of a lost one is in order
// (checker/order), and which ones are lost is what nobody knows.
type permits struct {
	contract *contract.Contract
	load     func(a *checker.Anomaly) string // see Rules.Permits
	groups   int
	times    map[int64]int64 // index of a witness -> its time; ops of clients only
	parts    map[int32]*vanished
	notes    []histories.Noted
	// refused are groups of which some replica holds, or may hold, other messages than the end state.
	// Its leader may refuse it for that, and then it gets nothing more in any partition.
	refused map[int]bool
	follow  []checker.Class // follow from a loss by the word of a checker
}

// vanished is what vanished from one partition.
type vanished struct {
	known bool // the end state is known
	gone  func(value int64) *contract.Gone
	sent  func(value int64) int64
	// kept: the end state has the message there or, where that is not known, each replica that has
	// anything there.
	kept   func(value, offset int64) bool
	values map[int64]bool // of them, those that the contract excuses
	broken map[int64]bool // strongly acknowledged ones that nothing excuses
	again  map[int64]bool // those of which one copy vanished, and others are there
	sole   map[int64]bool // those seen in several places, of which all but one, or all, were lost with permission
	ranges []offsetRange  // of the excused ones, in order
}

// offsetRange is a range of offsets, both included.
type offsetRange struct{ from, to int64 }

// newPermits looks at the history only if it matters: if some anomaly may be permitted.
func newPermits(v *recorded.Run, h histories.Reader, in *Input, j *Judgement) *permits {
	p := &permits{contract: &j.Contract, groups: in.Promise.Groups, times: make(map[int64]int64), refused: make(map[int]bool), notes: v.Events.Notes}
	for _, c := range j.Checkers {
		if f, ok := c.(checker.Follower); ok {
			p.follow = append(p.follow, f.FollowsLoss()...)
		}
	}
	all, k := j.Report.Anomalies(), &j.Contract
	if len(all) == 0 || len(k.Permissions()) == 0 {
		return p
	}
	p.index(h, all)
	lost, _ := k.Permits(checker.LostWrite)
	rolled, _ := k.Permits(checker.RolledBackRead)
	diverged, _ := k.Permits(checker.ReplicaDivergence)
	if lost || rolled || diverged {
		p.parts = p.vanishedOf(v)
		p.refusals(v, all)
	}
	return p
}

// refusals finds the groups with replicas that their leader may refuse.
func (p *permits) refusals(v *recorded.Run, all []checker.Anomaly) {
	for i := range all {
		if a := &all[i]; a.Class == checker.ReplicaDivergence && p.parts[a.Part] != nil && !p.parts[a.Part].lacks(a) {
			p.refused[p.group(a.Part)] = true
		}
	}
	for _, part := range v.Parts {
		for _, n := range v.Members(part) {
			if c, ok := part.ScanOf(n); (!ok || !c.Complete) && !v.Flipped(n) {
				p.refused[p.group(part.ID)] = true // nobody knows what else it holds
			}
		}
	}
}

// index notes the times of all witnesses.
func (p *permits) index(h histories.Reader, all []checker.Anomaly) {
	const wanted = -1
	for i := range all {
		for _, w := range all[i].Witnesses {
			p.times[w] = wanted
		}
	}
	for op := range h.Ops() {
		if _, ok := p.times[op.Index]; !ok {
			continue
		}
		if op.Process == histories.NemesisProcess && op.F != histories.Note {
			delete(p.times, op.Index)
			continue
		}
		p.times[op.Index] = op.Time
	}
}

// group returns the replication group of a partition.
func (p *permits) group(part int32) int {
	if part < 0 {
		return contract.AnyGroup
	}
	return histories.GroupOf(part, p.groups)
}

// caseOf returns what the contract has to know of a. An anomaly without witnesses may have been
// seen at any time.
func (p *permits) caseOf(a *checker.Anomaly) contract.Case {
	c := contract.Case{Group: p.group(a.Part), Part: a.Part, Seen: -1}
	for _, w := range a.Witnesses {
		if t, ok := p.times[w]; ok {
			c.Seen = max(c.Seen, t)
		}
	}
	if c.Seen < 0 {
		c.Seen = math.MaxInt64
	}
	return c
}

// goneOf returns what is gone according to a: the message that was lost, or the first place at
// which replicas diverge. A message that is there twice is gone from one of the two, and nobody
// knows from which. nil: a is about no place in particular.
func (p *permits) goneOf(a *checker.Anomaly) *contract.Gone {
	switch v := p.parts[a.Part]; {
	case a.Class == checker.LostWrite && v != nil && v.gone != nil && len(a.Values) > 0:
		return v.gone(a.Values[0])
	case a.Class == checker.ReplicaDivergence && len(a.Offsets) > 0:
		return contract.At(slices.Min(a.Offsets))
	case a.Class == checker.Duplicate && len(a.Offsets) > 0:
		g := contract.At(slices.Max(a.Offsets))
		if v != nil && v.sent != nil && len(a.Values) > 0 {
			g.Sent = v.sent(a.Values[0])
		}
		g.Twice = v != nil && v.twice(a)
		return g
	}
	return nil
}

// twice reports whether a message is in the end at more than one of the places that a names.
func (v *vanished) twice(a *checker.Anomaly) bool {
	if !v.known || len(a.Values) == 0 {
		return false
	}
	there := slices.DeleteFunc(slices.Clone(a.Offsets), func(o int64) bool { return !v.kept(a.Values[0], o) })
	slices.Sort(there)
	return len(slices.Compact(there)) > 1
}

// anomaly reports whether a is permitted, and why.
func (p *permits) anomaly(a *checker.Anomaly) (bool, string) {
	if p.load != nil {
		if why := p.load(a); why != "" {
			return true, why
		}
	}
	at := p.caseOf(a)
	if a.Class == checker.Stall {
		return p.stall(a, at)
	}
	if a.Class == checker.UncommittedRead && (len(a.Values) > 0 || len(a.Offsets) != 2) {
		return false, "" // one answer that contradicts itself
	}
	lost, because := p.contract.Covers(checker.LostWrite, at)
	if !lost {
		lost, because = p.contract.Covers(checker.RolledBackRead, at)
	}
	v := p.parts[a.Part]
	if a.Class == checker.ReplicaDivergence && v != nil && v.lacks(a) && !p.refused[at.Group] {
		return false, ""
	}
	at.Gone = p.goneOf(a)
	// What visible=appended permits, it permits for messages that were not strongly acknowledged:
	// that is decided below.
	if ok, why := p.contract.Covers(a.Class, at); ok && (a.Class != checker.RolledBackRead || v == nil) {
		return true, why
	}
	if v != nil && v.elsewhere(a) {
		at.Gone = nil
		if ok, why := p.contract.Covers(checker.Duplicate, at); ok {
			return true, "the message was stored twice, and both copies were lost later: " + why
		}
	}
	switch {
	case !lost || v == nil:
	case a.Class == checker.WeakAckLie && v.lostAll(a.Values): // too few copies are none
		return true, "it follows from the loss of the same messages: " + because
	case a.Class == checker.Duplicate && len(a.Values) == 1 && v.sole[a.Values[0]]:
		return true, "the message was lost, and stored when it was sent again: " + because
	case (p.implied(a.Class) || a.Class == checker.RolledBackRead) && (!v.known || v.implies(a)), a.Class == checker.NonmonotonicSend && !v.known:
		return true, "it follows from the loss of the same messages: " + because
	}
	return false, ""
}

// lostAll reports whether all of some messages vanished with permission, and are nowhere.
func (v *vanished) lostAll(values []int64) bool {
	return v.known && len(values) > 0 && !slices.ContainsFunc(values, func(value int64) bool { return !v.values[value] })
}

// elsewhere reports whether a is about one message that was acknowledged at one place and read at
// another, and that has vanished with permission since. So nobody saw whether it was at both.
func (v *vanished) elsewhere(a *checker.Anomaly) bool {
	return a.Class == checker.InconsistentOffsets && len(a.Values) == 1 && v.values[a.Values[0]]
}

// lacks reports whether a replica diverges in that it has nothing where the end state has a
// message. A loss leaves other messages there, or more of them, and never less.
func (v *vanished) lacks(a *checker.Anomaly) bool {
	if len(a.Values) != len(a.Offsets) {
		return false
	}
	values, offsets := firstPlace(a.Values, a.Offsets)
	return len(values) > 0 && !slices.ContainsFunc(values, func(value int64) bool { return !v.kept(value, offsets[0]) })
}

// implied reports whether anomalies of a class may follow from a loss.
func (p *permits) implied(c checker.Class) bool { return slices.Contains(p.follow, c) }

// implies reports whether a follows from what vanished.
func (v *vanished) implies(a *checker.Anomaly) bool {
	if len(v.ranges) == 0 || slices.ContainsFunc(a.Values, func(value int64) bool { return v.broken[value] }) {
		return false
	}
	if len(a.Values) == 0 && len(a.Offsets) == 0 {
		return true
	}
	values, offsets := a.Values, a.Offsets
	switch a.Class {
	case checker.ReplicaDivergence:
		values, offsets = firstPlace(values, offsets)
	case checker.NonmonotonicPoll:
		if len(offsets) > 1 {
			return false // one answer shows one log, whatever was lost
		}
	case checker.InconsistentOffsets, checker.Nonlinearizable:
		// One of two messages was lost there, whatever became of it, or a reader had seen the end above.
		if len(offsets) == 1 && v.covers(offsets[0]) {
			return true
		}
	case checker.PollSkip:
		if len(values) == len(offsets) { // each of them was skipped
			return v.all(values, offsets)
		}
	}
	if slices.ContainsFunc(values, func(value int64) bool { return v.values[value] }) {
		return true
	}
	offsets = v.without(values, offsets)
	return len(offsets) > 0 && v.all(nil, offsets)
}

// without returns the offsets but for those where another copy is of a message in values: that it
// is there follows from no loss, and needs none.
func (v *vanished) without(values, offsets []int64) []int64 {
	return slices.DeleteFunc(slices.Clone(offsets), func(o int64) bool {
		return slices.ContainsFunc(values, func(value int64) bool {
			return v.again[value] && v.kept(value, o)
		})
	})
}

// all reports whether each offset is in a range, or has the vanished message at its place in
// values.
func (v *vanished) all(values, offsets []int64) bool {
	for i, o := range offsets {
		if !v.covers(o) && (len(values) == 0 || !v.values[values[i]]) {
			return false
		}
	}
	return true
}

// firstPlace returns the least offset and the message that is named with it.
func firstPlace(values, offsets []int64) (value, offset []int64) {
	if len(offsets) == 0 {
		return values, nil
	}
	least := slices.Min(offsets)
	for i, o := range offsets {
		if o == least && len(values) == len(offsets) {
			value = append(value, values[i])
		}
	}
	return value, []int64{least}
}

func (v *vanished) covers(o int64) bool {
	return slices.ContainsFunc(v.ranges, func(r offsetRange) bool { return r.from <= o && o <= r.to })
}
