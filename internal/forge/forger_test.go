package forge

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// spread is the distance between the indexes of two ops of a history in the making, so that others
// fit between.
const spread = 1000

// settled is how long, ns, a message must have been on a replica to be flushed there, whatever the
// options: twice the interval at which nodes flush.
const settled = int64(1e9)

// answer is what the verdict on a forged history has to be.
type answer struct {
	exit    int
	classes []string // of which one must have decided it; none: any
	same    bool     // it is that of the run as it was recorded
}

// broken is the answer where the system broke a promise.
func broken(classes ...checker.Class) *answer {
	a := &answer{exit: 3}
	for _, c := range classes {
		a.classes = append(a.classes, string(c))
	}
	return a
}

// missing is the answer where evidence is missing.
func missing() *answer { return &answer{exit: 2} }

// harmless is the answer where nothing was changed that matters.
func harmless() *answer { return &answer{same: true} }

// msg is a message that was sent.
type msg struct {
	histories.Message
	part      int32
	inv, done int   // places of the ops in the history; done is -1 where the send stayed open
	call, ret int64 // ns
	strong    bool  // acknowledged as promised
}

// forger changes a copy of a recorded history.
type forger struct {
	*run
	h      histories.History // to be changed; indexes are spread
	r      *rand.Rand
	at     float64 // where in the log: 0 is the first message, 1 the last; below 0: anywhere
	events *histories.Events
	sent   map[int64]*msg
	kept   map[int32][]*msg // strongly acknowledged messages that a partition has in the end, in its order
	polls  []int            // completions of answered polls
}

// newForger returns a forger of a run. What it draws comes from r.
func newForger(base *run, r *rand.Rand, at float64) *forger {
	f := &forger{run: base, r: r, at: at, events: histories.EventsOf(base.h), sent: make(map[int64]*msg), kept: make(map[int32][]*msg)}
	f.h = slices.Clone(base.h)
	over := f.events.LoadOver()
	for i := range f.h {
		op := &f.h[i]
		probe := op.Index >= over
		op.Index = int64(i+1) * spread
		op.Msgs = slices.Clone(op.Msgs)
		switch {
		case op.Process == histories.NemesisProcess:
		case op.Type == histories.Invoke:
			if op.F == histories.Send && !probe { // a probe is not to be forged
				for _, v := range op.Sent() {
					f.sent[v] = &msg{Message: histories.Message{Offset: histories.Unset, Value: v}, part: op.Part, inv: i, done: -1, call: op.Time}
				}
			}
		default:
			f.completed(i)
		}
	}
	f.keep()
	return f
}

// completed notes what a completion says.
func (f *forger) completed(i int) {
	op := &f.h[i]
	switch op.F {
	case histories.Send:
		msgs := op.Msgs
		if len(msgs) == 0 {
			msgs = []histories.Message{{Offset: op.Offset, Value: op.Value}}
		}
		for _, m := range msgs {
			if s := f.sent[m.Value]; s != nil {
				s.Offset, s.done, s.ret, s.strong = m.Offset, i, op.Time, op.Type == histories.OK
			}
		}
	case histories.Poll:
		if op.Type == histories.OK {
			f.polls = append(f.polls, i)
		}
	}
}

// keep notes what a partition has in the end: by its final read or, where nobody serves it, by the
// first scan that got to the end.
func (f *forger) keep() {
	for _, fs := range []string{histories.Final, histories.Scan} {
		of := make(map[int32][]*msg)
		for _, i := range f.reads(anyPart, fs) {
			op := &f.h[i]
			if len(f.kept[op.Part]) > 0 || fs == histories.Scan && (len(of[op.Part]) > 0 || next(op) < op.HW) {
				continue
			}
			for _, m := range op.Msgs {
				if s := f.sent[m.Value]; s != nil && s.strong {
					of[op.Part] = append(of[op.Part], s)
				}
			}
		}
		maps.Copy(f.kept, of)
	}
}

// once returns those messages whose offsets no other message had before them. Where a log lost its
// end, what is said of the offsets there may be said of either.
func (f *forger) once(all []*msg) []*msg {
	type place struct {
		part   int32
		offset int64
	}
	had := make(map[place]int)
	for _, m := range f.sent {
		had[place{m.part, m.Offset}]++
	}
	return slices.DeleteFunc(slices.Clone(all), func(m *msg) bool { return had[place{m.part, m.Offset}] > 1 })
}

// pick returns a place among n: the one that the forger is set to, or any.
func (f *forger) pick(n int) int {
	if f.at < 0 {
		return f.r.IntN(n)
	}
	return int(f.at * float64(n-1))
}

// part returns a partition with enough messages to forge.
func (f *forger) part() (int32, []*msg, bool) {
	const enough = 6
	var ids []int32
	for id := range f.kept {
		if len(f.kept[id]) >= enough {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return 0, nil, false
	}
	slices.Sort(ids)
	id := ids[f.r.IntN(len(ids))]
	return id, f.kept[id], true
}

// anyPart stands for all partitions.
const anyPart = -1

// reads returns the answered reads of a partition, or of anyPart, of the given functions.
func (f *forger) reads(part int32, fs ...string) (all []int) {
	for i := range f.h {
		if op := &f.h[i]; op.Type == histories.OK && (op.Part == part || part == anyPart) && slices.Contains(fs, op.F) {
			all = append(all, i)
		}
	}
	return all
}

// scans returns the scans of a partition on a node.
func (f *forger) scans(part int32, node string) []int {
	return slices.DeleteFunc(f.reads(part, histories.Scan), func(i int) bool { return f.h[i].Node != node })
}

// nodes returns the leader of a partition, as noted last, and its followers.
func (f *forger) nodes(part int32) (leader string, followers []string) {
	groups := f.events.Groups()
	leader = f.events.Leader(part)
	for _, n := range groups[histories.GroupOf(part, len(groups))] {
		if n != leader {
			followers = append(followers, n)
		}
	}
	return leader, followers
}

// strip takes messages out of an answered read. Where they were the last ones, the stated end falls
// with them.
func (f *forger) strip(i int, gone func(value int64) bool) {
	op := &f.h[i]
	reached, last := next(op) >= op.HW, int64(histories.Unset)
	if n := len(op.Msgs); n > 0 {
		last = op.Msgs[n-1].Offset
	}
	op.Msgs = slices.DeleteFunc(op.Msgs, func(m histories.Message) bool { return gone(m.Value) })
	if n := len(op.Msgs); reached && (n == 0 && last >= 0 || n > 0 && op.Msgs[n-1].Offset != last) {
		op.HW = next(op)
	}
}

// next is the first offset that an answered read says nothing about.
func next(op *histories.Op) int64 {
	if n := len(op.Msgs); n > 0 {
		return op.Msgs[n-1].Offset + 1
	}
	return max(op.From, 0)
}

// close moves the messages behind a gap down, so that the offsets of a read are without one.
func (f *forger) close(i int) {
	op := &f.h[i]
	for k := range op.Msgs {
		op.Msgs[k].Offset = max(op.From, 0) + int64(k)
	}
	op.HW = next(op)
}

// drop takes an operation out of the history: the op at i and the other half of it.
func (f *forger) drop(i int) {
	op := f.h[i]
	if op.Process != histories.NemesisProcess {
		step, other := 1, histories.Invoke
		if op.Type != histories.Invoke {
			step = -1
		}
		for k := i + step; k >= 0 && k < len(f.h); k += step {
			if f.h[k].Process == op.Process {
				if (f.h[k].Type == other) == (step < 0) {
					f.h[k].F = ""
				}
				break
			}
		}
	}
	f.h[i].F = ""
}

// dropEmpty drops a poll that has lost all that it returned, and still states that there is
// something: a system would have gone on with what follows.
func (f *forger) dropEmpty(i int) {
	if op := &f.h[i]; op.F == histories.Poll && op.Type == histories.OK && len(op.Msgs) == 0 && op.From < op.HW {
		f.drop(i)
	}
}

// add puts an op behind another one.
func (f *forger) add(behind int, op histories.Op) int {
	op.Index, op.Time = f.h[behind].Index+1, f.h[behind].Time
	for slices.ContainsFunc(f.h, func(o histories.Op) bool { return o.Index == op.Index }) {
		op.Index++
	}
	f.h = append(f.h, op)
	return len(f.h) - 1
}

// finish puts the ops in order. The error says that the forger made no history, which is a mistake
// of the test.
func (f *forger) finish() (*run, error) {
	h := slices.DeleteFunc(f.h, func(op histories.Op) bool { return op.F == "" })
	slices.SortStableFunc(h, func(a, b histories.Op) int { return int(a.Index - b.Index) })
	last := int64(0)
	for i := range h {
		last = max(last, h[i].Time)
		h[i].Index, h[i].Time = int64(i), last
	}
	if err := histories.Validate(h); err != nil {
		return nil, fmt.Errorf("forging %s: %w", f.name, err)
	}
	return &run{name: f.name, manifest: f.manifest, h: h}, nil
}

// cuts returns when logs may have lost their ends, by a strike that destroys or by a promote. With
// a partition, only those of its group count.
func (f *forger) cuts(part int32) (all []int64) {
	groups := f.events.Groups()
	near := func(nodes []string) bool {
		return part == anyPart || slices.ContainsFunc(nodes, func(n string) bool { return slices.Contains(groups[histories.GroupOf(part, len(groups))], n) })
	}
	for i := range f.events.Strikes {
		if s := &f.events.Strikes[i]; s.Harm != histories.HarmNone && s.Harm != histories.HarmLeadership && near(s.Nodes) {
			all = append(all, s.To)
		}
	}
	for i := range f.events.Notes {
		if n := &f.events.Notes[i]; n.Note == histories.NotePromote && n.Promote != nil && near(n.Nodes) {
			all = append(all, n.Time)
		}
	}
	return all
}

// anchored reports whether nothing can excuse that a message is gone. These runs have no event
// logs, so a permit for its group covers whatever was sent before the permit ends.
func (f *forger) anchored(m *msg) bool {
	return !f.permits(checker.LostWrite, m.part, m.call) && !f.permits(checker.RolledBackRead, m.part, m.call)
}

// permits reports whether the run's contract permits a class in a partition at a time, or later.
func (f *forger) permits(class checker.Class, part int32, at int64) bool {
	k, _ := f.promise.After(contract.FactsOf(f.events))
	ok, _ := k.Covers(class, contract.Case{Group: histories.GroupOf(part, len(f.events.Groups())), Began: at, Seen: histories.Never})
	return ok
}

// healed returns when the last fault was over, ns.
func (f *forger) healed() (at int64) {
	for i := range f.events.Strikes {
		at = max(at, f.events.Strikes[i].To)
	}
	for i := range f.events.Notes {
		if n := &f.events.Notes[i]; n.Note == histories.NotePromote || n.Note == histories.NoteCaughtUp {
			at = max(at, n.Time)
		}
	}
	return at
}

// set returns a function that reports whether a value is one of some messages.
func set(all ...*msg) func(int64) bool {
	in := make(map[int64]bool)
	for _, m := range all {
		in[m.Value] = true
	}
	return func(v int64) bool { return in[v] }
}

// option returns an option of the run.
func (f *forger) option(key string) string { return f.manifest.Options[key] }

// harms reports whether some strike had one of the harms.
func (f *forger) harms(all ...histories.Harm) bool {
	return slices.ContainsFunc(f.events.Strikes, func(s histories.Strike) bool { return slices.Contains(all, s.Harm) })
}
