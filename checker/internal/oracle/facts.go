package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// Sent is one message that a client sent.
type Sent struct {
	Value, Offset int64 // Offset: where an ok or weak acknowledgement put it; histories.Unset for none
	Part          int32
	Proc          int
	Type          histories.Type // histories.Info while open
	Call          int64          // index of the invocation
	Done          int64          // index of the completion; -1 while open
	Producer      int            // 0: the process is one by itself
	Seq           int64          // its place in the order of the producer; 0: not known
	Stamp         int64          // ms; 0: not known
}

// Read is one answered read.
type Read struct {
	*histories.Op       // the completion
	Invoke        int64 // index of the invocation
}

// Facts is a history in plain form. Sends and Reads are in the order of their completions.
type Facts struct {
	Sends []Sent
	Reads []Read
	Lists []Read // answered look-ups of offsets
	// Recovered: the last note about it says that the cluster is well again.
	Recovered bool
	unwell    bool // that note says that it is not
	// Nemesis are its ops.
	Nemesis []histories.Op
	all     histories.History
	leader  map[int32]string
	tried   map[int32][]string
}

// Of reads the facts of a history.
func Of(h histories.History) *Facts {
	f := &Facts{all: h, leader: make(map[int32]string), tried: make(map[int32][]string)}
	for inv, done := range histories.Pairs(h) {
		inv := *inv
		if inv.F == histories.Send {
			f.sent(&inv, done)
		} else if inv.F == histories.List && done != nil && done.Type == histories.OK {
			f.Lists = append(f.Lists, Read{&h[done.Index], inv.Index})
		} else if done != nil && done.Type == histories.OK {
			f.Reads = append(f.Reads, Read{&h[done.Index], inv.Index})
		}
	}
	for _, op := range h {
		switch {
		case op.Process == histories.NemesisProcess:
			f.Nemesis = append(f.Nemesis, op)
		case op.F == histories.Scan && op.Type == histories.Invoke && !slices.Contains(f.tried[op.Part], op.Node):
			f.tried[op.Part] = append(f.tried[op.Part], op.Node)
		}
		if op.F == histories.Note && op.Fault == "leader" {
			f.leader[op.Part] = op.Node
		}
		if op.F == histories.Note && op.Fault == "recovery" {
			f.Recovered, f.unwell = op.Err == "", op.Err != ""
		}
	}
	return f
}

// Tried returns the nodes whose replica of a partition was to be scanned.
func (f *Facts) Tried(part int32) []string { return f.tried[part] }

func (f *Facts) sent(inv, done *histories.Op) {
	s := Sent{Part: inv.Part, Proc: inv.Process, Type: histories.Info, Call: inv.Index, Done: -1, Producer: inv.Producer}
	msgs := []histories.Message{{Offset: histories.Unset, Value: inv.Value}}
	if len(inv.Msgs) > 0 {
		msgs = slices.Clone(inv.Msgs)
	}
	if done != nil {
		s.Type, s.Done, s.Seq, s.Stamp = done.Type, done.Index, done.Seq, done.Stamp
		if len(done.Msgs) > 0 {
			msgs = done.Msgs
		} else {
			msgs[0].Offset = done.Offset
		}
	}
	for _, m := range msgs {
		s.Value, s.Offset = m.Value, m.Offset
		if s.Type != histories.OK && s.Type != histories.Weak {
			s.Offset = histories.Unset
		}
		f.Sends = append(f.Sends, s)
	}
}

// Leader returns the node that was noted last as the leader of a partition.
func (f *Facts) Leader(part int32) string { return f.leader[part] }

// GroupLeader returns the node that led the only group when an op happened, as noted; empty for
// unknown.
func (f *Facts) GroupLeader(index int64) string {
	lead := ""
	for _, op := range f.Nemesis {
		if op.Fault == histories.NoteGroup && op.Err == "" && op.Index < index {
			lead, _, _ = strings.Cut(op.Node, ",")
		}
	}
	return lead
}

// Members returns the nodes that have a replica of a partition, as far as anybody said.
func (f *Facts) Members(part int32) []string {
	members := slices.Clone(f.Tried(part))
	for _, op := range f.Nemesis {
		if op.Fault == histories.NoteGroup {
			members = append(members, strings.Split(op.Node, ",")...)
		}
	}
	slices.Sort(members)
	return slices.Compact(members)
}

// HitsGroup reports whether the i-th op of the nemesis names a node that may have a replica of a
// partition.
func (f *Facts) HitsGroup(i int, part int32) bool {
	members := f.Members(part)
	return f.Nemesis[i].Node == "" || len(members) == 0 ||
		slices.ContainsFunc(strings.Split(f.Nemesis[i].Node, ","), func(n string) bool { return slices.Contains(members, n) })
}

// Asked returns the indexes of the first and the last op of the final reads of a partition,
// answered or not; -1 if there is none.
func (f *Facts) Asked(part int32) (first, last int64) {
	first, last = -1, -1
	for i := range f.all {
		if op := &f.all[i]; op.F == histories.Final && op.Part == part {
			if first < 0 {
				first = op.Index
			}
			last = op.Index
		}
	}
	return first, last
}

// ScanBegan returns the index of the first scan; -1 if there is none.
func (f *Facts) ScanBegan() int64 {
	return int64(slices.IndexFunc(f.all, func(op histories.Op) bool { return op.F == histories.Scan }))
}

// Healed returns the heal of the i-th op of the nemesis, which injects a fault; nil for none.
func (f *Facts) Healed(i int) *histories.Op {
	for k := i + 1; k < len(f.Nemesis); k++ {
		if heal := &f.Nemesis[k]; heal.F == histories.Heal && heal.Fault == f.Nemesis[i].Fault && heal.Node == f.Nemesis[i].Node {
			return heal
		}
	}
	return nil
}

// Sent returns the send of a value to a partition; nil if there is none.
func (f *Facts) Sent(part int32, value int64) *Sent {
	for i := range f.Sends {
		if f.Sends[i].Value == value && f.Sends[i].Part == part {
			return &f.Sends[i]
		}
	}
	return nil
}

// Whole is a read of a whole log, in chunks that follow each other from offset 0.
type Whole struct {
	Chunks   []Read
	Complete bool // they reached the end that the last one stated
}

// End is the end that its last chunk stated.
func (w *Whole) End() int64 { return w.Chunks[len(w.Chunks)-1].HW }

// Msgs returns its messages, chunk by chunk.
func (w *Whole) Msgs() (all []histories.Message) {
	for _, r := range w.Chunks {
		all = append(all, r.Msgs...)
	}
	return all
}

// Has reports whether a value is in it.
func (w *Whole) Has(value int64) bool {
	return slices.ContainsFunc(w.Msgs(), func(m histories.Message) bool { return m.Value == value })
}

// wholes puts some reads together, which are the chunks of one process.
func (f *Facts) wholes(of func(r Read) bool) (all []Whole) {
	reached, broken := int64(0), true
	for _, r := range f.Reads {
		if !of(r) {
			continue
		}
		if r.From == 0 {
			all = append(all, Whole{})
			reached, broken = 0, false
		}
		if r.From > reached {
			broken = true
		}
		if broken {
			continue
		}
		w := &all[len(all)-1]
		w.Chunks = append(w.Chunks, r)
		reached = max(reached, r.From)
		if n := len(r.Msgs); n > 0 {
			reached = max(reached, r.Msgs[n-1].Offset+1)
		}
		w.Complete = r.HW >= 0 && reached >= r.HW
	}
	return all
}

// Finals returns the complete final reads of a partition.
func (f *Facts) Finals(part int32) (all []Whole) {
	for p := range finalist + len(f.Reads) + 1 {
		all = append(all, f.wholes(func(r Read) bool { return r.F == histories.Final && r.Part == part && r.Process == p })...)
	}
	return slices.DeleteFunc(all, func(w Whole) bool { return !w.Complete })
}

// Log returns what a scan of a node's replica returned, complete or not; each node is scanned once.
func (f *Facts) Log(part int32, node string) Whole {
	if all := f.wholes(func(r Read) bool { return r.F == histories.Scan && r.Part == part && r.Node == node }); len(all) > 0 {
		return all[0]
	}
	return Whole{}
}

// Truth returns what a partition holds in the end, and whether that is known: its complete final
// reads, or else the complete log of its leader. That log also counts if it goes further than they,
// and the cluster was not well again.
func (f *Facts) Truth(part int32) ([]Whole, bool) {
	all, lead := f.Finals(part), f.Log(part, f.Leader(part))
	reaches := func(w Whole) bool { return !f.unwell || w.End() >= lead.End() }
	if lead.Complete && f.Leader(part) != "" && !slices.ContainsFunc(all, reaches) {
		return []Whole{lead}, true
	}
	return all, len(all) > 0
}

// BitsUntil returns the index of the op that healed the first wipe of a node after the i-th op of
// the nemesis, which flipped bits on its disk; Never if there is none.
func (f *Facts) BitsUntil(i int, node string) int64 {
	for j, wipe := range f.Nemesis {
		if j <= i || wipe.F != histories.Inject || wipe.Fault != "wipe:leader" || !slices.Contains(strings.Split(wipe.Node, ","), node) {
			continue
		}
		if heal := f.Healed(j); heal != nil {
			return heal.Index
		}
		return histories.Never
	}
	return histories.Never
}

// Flipped reports whether a node has a flipped bit in the end.
func (f *Facts) Flipped(node string) bool {
	for i, op := range f.Nemesis {
		if op.F == histories.Inject && op.Fault == "corrupt" && node != "" && slices.Contains(strings.Split(op.Node, ","), node) && f.BitsUntil(i, node) == histories.Never {
			return true
		}
	}
	return false
}

// StandIn returns the node whose log tells what a partition holds where a bit flipped in its
// leader's log, nobody read the partition to its end, and the cluster was well again: of the
// complete logs the longest, of several the one whose node comes first. Empty if there is none.
func (f *Facts) StandIn(part int32) string {
	lead := cmp.Or(f.Leader(part), f.GroupLeader(histories.Never))
	if _, known := f.Truth(part); known || !f.Flipped(lead) || !f.Recovered {
		return ""
	}
	best := ""
	for _, n := range slices.Sorted(slices.Values(f.Tried(part))) {
		w, than := f.Log(part, n), f.Log(part, best)
		if w.Complete && (best == "" || w.End() > than.End()) {
			best = n
		}
	}
	return best
}

// Began returns the index of the invocation that began the latest part of the truth.
func (f *Facts) Began(part int32) int64 {
	began := int64(-1)
	truth, _ := f.Truth(part)
	for i := range truth {
		began = max(began, truth[i].Chunks[0].Invoke)
	}
	return began
}

// InTruth reports whether the truth of a partition holds a value.
func (f *Facts) InTruth(part int32, value int64) bool {
	truth, _ := f.Truth(part)
	return slices.ContainsFunc(truth, func(w Whole) bool { return w.Has(value) })
}

// Lost reports whether the truth of its partition is known, does not hold a message, and began
// after its send was over.
func (f *Facts) Lost(s *Sent) bool {
	_, known := f.Truth(s.Part)
	return known && !f.InTruth(s.Part, s.Value) && s.Done < f.Began(s.Part)
}

// Moved reports whether the truth of its partition holds a message, and not where it was
// acknowledged.
func (f *Facts) Moved(s *Sent) bool {
	truth, _ := f.Truth(s.Part)
	there := slices.ContainsFunc(truth, func(w Whole) bool {
		return slices.Contains(w.Msgs(), histories.Message{Offset: s.Offset, Value: s.Value})
	})
	return f.InTruth(s.Part, s.Value) && !there
}

// Found is a set of anomalies, each as "class partition values".
type Found map[string]bool

// Add adds one, whatever the order of its values.
func (f Found) Add(class checker.Class, part int32, values ...int64) {
	values = slices.Sorted(slices.Values(values))
	f[fmt.Sprint(class, " ", part, " ", values)] = true
}

// Listed returns the anomalies of a result as a set.
func Listed(r checker.Result) Found {
	f := make(Found)
	for _, a := range r.Anomalies {
		f.Add(a.Class, a.Part, a.Values...)
	}
	return f
}

// Text writes a history as one line per op, for a test that fails.
func Text(h histories.History) string {
	var b strings.Builder
	_ = histories.Write(&b, h) // a builder takes everything
	return b.String()
}
