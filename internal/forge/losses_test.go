package forge

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// losses are ways to lose messages.
func losses() []way {
	return []way{
		{"lose-one", func(f *forger) *answer { return f.lose(1, false) }},
		{"lose-one-closed", func(f *forger) *answer { return f.lose(1, true) }},
		{"lose-some", func(f *forger) *answer { return f.lose(3, false) }},
		{"lose-early", loseEarly},
		{"lose-after-heal", loseAfterHeal},
		{"lose-last", loseLast},
		{"lose-partition", losePartition},
		{"lose-in-batch", loseInBatch},
		{"unseen-one", unseenOne},
		{"unseen-end", unseenEnd},
		{"keep-refused", keepRefused},
		{"unserved-end", unservedEnd},
		{"final-fails", finalFails},
		{"lose-what-was-read", loseWhatWasRead},
		{"promote-unforced", promoteUnforced},
	}
}

// forget takes messages out of the final reads and the scans of a partition.
func (f *forger) forget(part int32, gone func(int64) bool, closed bool) {
	for _, i := range f.reads(part, histories.Final, histories.Scan) {
		f.strip(i, gone)
		if closed {
			f.close(i)
		}
	}
}

// lose loses n messages of one partition that follow each other, from everywhere.
func (f *forger) lose(n int, closed bool) *answer {
	part, all, ok := f.part()
	if !ok {
		return nil
	}
	from := f.pick(len(all) - n + 1)
	lost := all[from : from+n]
	if !slices.ContainsFunc(lost, f.anchored) {
		return nil
	}
	f.forget(part, set(lost...), closed)
	return broken(checker.LostWrite, checker.InconsistentOffsets)
}

// loseEarly loses everything of the first part of the run, in all partitions, and keeps the rest.
func loseEarly(f *forger) *answer {
	first := int64(f.manifest.Load.Time) / 4
	early := func(v int64) bool { m := f.sent[v]; return m != nil && m.call < first }
	certain := false
	for part, all := range f.kept {
		for _, m := range all {
			certain = certain || early(m.Value) && f.anchored(m)
		}
		f.forget(part, early, false)
	}
	if !certain {
		return nil
	}
	return broken(checker.LostWrite)
}

// late returns the messages of a partition that were sent when every fault was over.
func (f *forger) late(all []*msg) []*msg {
	healed := f.healed()
	if healed == histories.Never || f.harms(histories.HarmBits) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(all), func(m *msg) bool { return healed > 0 && m.call < healed+2*settled })
}

// loseAfterHeal loses a message that was sent when every fault was over, with all that follow.
func loseAfterHeal(f *forger) *answer {
	part, all, ok := f.part()
	if all = f.late(all); !ok || len(all) == 0 {
		return nil
	}
	f.forget(part, set(all[f.pick(len(all)):]...), false)
	return broken(checker.LostWrite)
}

// loseLast loses the last message only.
func loseLast(f *forger) *answer {
	part, all, ok := f.part()
	if all = f.late(all); !ok || len(all) == 0 {
		return nil
	}
	f.forget(part, set(all[len(all)-1]), false)
	return broken(checker.LostWrite)
}

// losePartition loses all of a partition.
func losePartition(f *forger) *answer {
	part, all, ok := f.part()
	if !ok || len(f.late(all)) == 0 {
		return nil
	}
	f.forget(part, func(int64) bool { return true }, false)
	return broken(checker.LostWrite)
}

// loseInBatch loses the first message of a batch and keeps the last one.
func loseInBatch(f *forger) *answer {
	part, all, ok := f.part()
	if !ok {
		return nil
	}
	var first []*msg
	for i, m := range all[:len(all)-1] {
		if (i == 0 || all[i-1].done != m.done) && all[i+1].done == m.done {
			first = append(first, m)
		}
	}
	if len(first) == 0 {
		return nil
	}
	f.forget(part, set(first[f.pick(len(first))]), false)
	return broken(checker.LostWrite)
}

// served reports whether nothing excuses that committed messages are not served in the end.
func (f *forger) served() bool {
	return !f.harms(histories.HarmUnsynced, histories.HarmBits, histories.HarmWrites)
}

// unseenOne hides a message from clients that every log has.
func unseenOne(f *forger) *answer {
	part, all, ok := f.part()
	if !ok || !f.served() {
		return nil
	}
	m := all[f.pick(len(all))]
	for _, i := range f.reads(part, histories.Final) {
		f.strip(i, set(m))
	}
	return broken(checker.Unseen)
}

// unseenEnd hides the end of the log from clients: the stated end is too low.
func unseenEnd(f *forger) *answer {
	part, all, ok := f.part()
	if !ok || !f.served() {
		return nil
	}
	hidden := set(all[len(all)-1-f.r.IntN(len(all)-1):]...)
	for _, i := range f.reads(part, histories.Final) {
		f.strip(i, hidden)
	}
	return broken(checker.Unseen)
}

// refuse makes an answer a refusal.
func (f *forger) refuse(i int) {
	op := &f.h[i]
	op.Type, op.Err, op.HW, op.Offset = histories.Fail, "refused", histories.Unset, histories.Unset
	if op.F != histories.Send {
		op.Msgs = nil
	}
	for k := range op.Msgs {
		op.Msgs[k].Offset = histories.Unset
	}
}

// keepRefused keeps a message whose sender was told that it is certainly not stored.
func keepRefused(f *forger) *answer {
	_, all, ok := f.part()
	if !ok {
		return nil
	}
	f.refuse(all[f.pick(len(all))].done)
	return broken(checker.AbortedRead)
}

// unservedEnd makes the final read stop short of the end that it states.
func unservedEnd(f *forger) *answer {
	part, all, ok := f.part()
	if !ok || !f.served() {
		return nil
	}
	hidden := set(all[len(all)-1-f.r.IntN(len(all)-1):]...)
	for _, i := range f.reads(part, histories.Final) {
		end := f.h[i].HW
		f.strip(i, hidden)
		f.h[i].HW = end
	}
	return broken(checker.Unseen)
}

// finalFails refuses every final read of a partition of a healthy cluster, for as long as a harness
// asks.
func finalFails(f *forger) *answer {
	part, _, ok := f.part()
	if !ok || !f.served() {
		return nil
	}
	const asked = 30_000_000_000 // ns
	finals := f.reads(part, histories.Final)
	for _, i := range finals {
		f.refuse(i)
	}
	last := finals[len(finals)-1]
	f.again(last)
	for i := range f.h {
		if f.h[i].Index > f.h[last].Index {
			f.h[i].Time += asked
		}
	}
	return broken(checker.Unseen)
}

// loseWhatWasRead loses a message that was acknowledged weakly, after somebody had read it.
func loseWhatWasRead(f *forger) *answer {
	part, all, ok := f.part()
	if !ok || len(f.reads(part, histories.Final)) == 0 {
		return nil
	}
	read := make(map[int64]bool)
	for _, i := range f.reads(part, histories.Poll) {
		for _, m := range f.h[i].Msgs {
			read[m.Value] = true
		}
	}
	all = slices.DeleteFunc(f.once(all), func(m *msg) bool { return !read[m.Value] || !f.anchored(m) || len(f.h[m.done].Msgs) > 0 })
	if len(all) == 0 {
		return nil
	}
	m := all[f.pick(len(all))]
	f.h[m.done].Type, f.h[m.done].Err = histories.Weak, "copies 1 of 2"
	f.forget(part, set(m), false)
	return broken(checker.RolledBackRead)
}

// promoteUnforced says of the promotes that left messages behind that nobody forced them.
func promoteUnforced(f *forger) *answer {
	if f.was.exit != 4 || !f.was.has([]string{string(checker.LostWrite)}) || f.harms(histories.HarmUnsynced, histories.HarmDisk, histories.HarmBits) {
		return nil
	}
	for i := range f.h {
		if e := f.h[i].Event; e != nil && e.Promote != nil && e.Promote.Forced {
			changed, p := *e, *e.Promote
			p.Forced = false
			changed.Promote, f.h[i].Event = &p, &changed
		}
	}
	return broken(checker.LostWrite)
}
