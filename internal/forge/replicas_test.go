package forge

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// replicas are ways to make the replicas differ in the end.
func replicas() []way {
	each := func(do func(f *forger, all bool) *answer) (one, every func(f *forger) *answer) {
		return func(f *forger) *answer { return do(f, false) }, func(f *forger) *answer { return do(f, true) }
	}
	empty, empties := each(followerEmpty)
	behind, behinds := each(followerBehind)
	swaps, swapped := each(followerSwaps)
	gap, gaps := each(followerGap)
	other, others := each(followerOther)
	beyond, beyonds := each(followerBeyond)
	return []way{
		{"follower-empty", empty}, {"followers-empty", empties},
		{"follower-behind", behind}, {"followers-behind", behinds},
		{"follower-swapped", swaps}, {"followers-swapped", swapped},
		{"follower-gap", gap}, {"followers-gap", gaps},
		{"follower-other", other}, {"followers-other", others},
		{"follower-beyond", beyond}, {"followers-beyond", beyonds},
		{"leader-gap", leaderGap},
	}
}

// followers returns the scans of one follower of a partition, or of all.
func (f *forger) followers(part int32, all bool) (scans []int) {
	leader, nodes := f.nodes(part)
	if all && len(f.scans(part, leader)) == 0 {
		return nil // nothing to hold them against
	}
	if !all && len(nodes) > 0 {
		i := f.r.IntN(len(nodes))
		nodes = nodes[i : i+1]
	}
	for _, n := range nodes {
		scans = append(scans, f.scans(part, n)...)
	}
	return scans
}

// solid returns the messages that every replica must have in the end at their offsets: all, unless
// the contract lets replicas differ.
func (f *forger) solid(all []*msg) []*msg {
	if len(all) == 0 || !f.anchored(all[0]) || f.permits(checker.ReplicaDivergence, all[0].part, 0) {
		return nil
	}
	return all
}

// followerEmpty empties logs.
func followerEmpty(f *forger, each bool) *answer {
	part, all, ok := f.part()
	scans := f.followers(part, each)
	if !ok || len(f.solid(all)) == 0 || len(scans) == 0 {
		return nil
	}
	for _, i := range scans {
		f.h[i].Msgs, f.h[i].HW = nil, 0
	}
	return broken(checker.ReplicaDivergence)
}

// followerBehind cuts logs, though the cluster was well again.
func followerBehind(f *forger, each bool) *answer {
	part, all, ok := f.part()
	scans := f.followers(part, each)
	if !ok || !f.served() || len(scans) == 0 {
		return nil
	}
	cut := set(all[len(all)-1-f.r.IntN(len(all)-1):]...)
	for _, i := range scans {
		f.strip(i, cut)
	}
	return broken(checker.ReplicaDivergence)
}

// middle picks a message of a partition that another one follows, by its index in all, and the
// scans of followers to forge. There are no scans where that is not possible.
func (f *forger) middle(each bool) (all []*msg, k int, scans []int) {
	part, all, ok := f.part()
	all = f.solid(all)
	scans = f.followers(part, each)
	if !ok || len(all) < 2 || len(scans) == 0 {
		return nil, 0, nil
	}
	return all, f.pick(len(all) - 1), scans
}

// followerSwaps exchanges two messages.
func followerSwaps(f *forger, each bool) *answer {
	all, k, scans := f.middle(each)
	if len(scans) == 0 {
		return nil
	}
	for _, i := range scans {
		swapIn(f.h[i].Msgs, all[k].Value, all[k+1].Value)
	}
	return broken(checker.ReplicaDivergence)
}

// followerGap takes a message out of the middle.
func followerGap(f *forger, each bool) *answer {
	all, k, scans := f.middle(each)
	if len(scans) == 0 {
		return nil
	}
	gone := set(all[k])
	for _, i := range scans {
		f.strip(i, gone)
	}
	return broken(checker.ReplicaDivergence)
}

// followerOther has a refused message in place of an acknowledged one.
func followerOther(f *forger, each bool) *answer {
	all, k, scans := f.middle(each)
	if len(scans) == 0 {
		return nil
	}
	for _, i := range scans {
		for j := range f.h[i].Msgs {
			if f.h[i].Msgs[j].Value == all[k].Value {
				f.h[i].Msgs[j].Value = -3
			}
		}
	}
	return broken(checker.ReplicaDivergence, checker.Phantom)
}

// followerBeyond has a message that the leader and the clients have lost: its sender never heard.
func followerBeyond(f *forger, each bool) *answer {
	part, all, ok := f.part()
	scans := f.followers(part, each)
	if !ok || !f.served() || len(scans) == 0 {
		return nil
	}
	m := all[len(all)-1]
	if len(f.late(all)) == 0 || len(f.h[m.done].Msgs) > 0 {
		return nil
	}
	f.unheard(m.done)
	for _, i := range f.reads(part, histories.Poll, histories.Final, histories.Scan) {
		if !slices.Contains(scans, i) {
			f.strip(i, set(m))
		}
	}
	return broken(checker.ReplicaDivergence)
}

// leaderGap takes a message out of the leader's log that clients and followers have.
func leaderGap(f *forger) *answer {
	part, all, ok := f.part()
	leader, _ := f.nodes(part)
	scans := f.scans(part, leader)
	if all = f.solid(all); !ok || len(all) < 2 || len(scans) == 0 {
		return nil
	}
	for _, i := range scans {
		f.strip(i, set(all[f.pick(len(all)-1)]))
	}
	return broken(checker.ReplicaDivergence)
}

// unheard makes an acknowledgement one that never came: the process is retired, and another one
// goes on in its place.
func (f *forger) unheard(i int) {
	op := &f.h[i]
	old := op.Process
	op.Type, op.Err, op.Offset = histories.Info, "timed out", histories.Unset
	for k := range op.Msgs {
		op.Msgs[k].Offset = histories.Unset
	}
	fresh := 0
	for k := range f.h {
		fresh = max(fresh, f.h[k].Process+1)
	}
	for k := i + 1; k < len(f.h); k++ {
		if f.h[k].Process == old {
			f.h[k].Process = fresh
		}
	}
}
