// Package groups checks that a consumer group processes every message, keeps its committed offsets,
// assigns each partition to one member at a time, rejects commits from fenced members, and recovers
// after faults. It does not check the log: a lost message does not count as skipped.
//
// The definitions are in docs/anomalies.md.
package groups

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Checker checks a consumer group.
//
// Figures: processed: messages, with repeats; redelivered: repeats of messages whose commit was not
// certain; handovers: times that a partition went to another member; commits: those that were
// acknowledged; fenced_commits: those of former members that were refused; stale_offsets: older
// offsets that a replaced coordinator may have answered; longest_wait_ms: of a member;
// coordinators: nodes that acknowledged commits.
type Checker struct{ terms contract.Terms }

var _ checker.Checker = (*Checker)(nil)

// New returns the checker for what a configuration promises.
func New(t contract.Terms) *Checker { return &Checker{t} }

// Name implements checker.Checker.
func (*Checker) Name() string { return "group" }

// act is one operation. One that never completed is in doubt, and its done is its invocation.
type act struct {
	inv, done *histories.Op
	outcome   histories.Type
}

func (a *act) ok() bool { return a.outcome == histories.OK }

// who returns the name of the member that did it.
func (a *act) who() string {
	if a.inv.Member == nil {
		return "an observer"
	}
	return a.inv.Member.Name
}

// node returns who answered, for a sentence.
func (a *act) node() string { return recorded.OrSystem(a.done.Node) }

// at returns when it was answered, for a sentence.
func (a *act) at() string { return histories.Seconds(a.done.Time) }

// witnesses returns the indexes of operations. It leaves out those that are nil.
func witnesses(acts ...*act) (all []int64) {
	for _, a := range acts {
		if a != nil {
			all = append(all, a.inv.Index, a.done.Index)
		}
	}
	return all
}

// check is one check of a history.
type check struct {
	run     *recorded.Run
	terms   *contract.Terms
	acts    []*act // of the group, but for polls, in the order of their completions
	parts   map[int32]*partition
	set     finding.Set
	figures map[string]float64
}

// partition is what the group did with one partition.
type partition struct {
	id        int32
	commits   []*commit // that were not refused, in the order of their invocations
	fetches   []*act    // answered questions for the offset, in the order of their completions
	processed []*act
	// regressed has the fetches whose offset had gone back, with the commit that it lacked.
	regressed map[*act]*commit
}

// Check implements checker.Checker. The verdict is Unknown if no partition ever changed hands.
func (c *Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Sound(ctx, h)
	if err != nil {
		return finding.Unknown(err.Error())
	}
	k := &check{run: run, terms: &c.terms, parts: make(map[int32]*partition), figures: make(map[string]float64)}
	k.read()
	k.owners()
	for id := range finding.InTime(ctx, &k.set, slices.Sorted(maps.Keys(k.parts))) {
		k.offsets(k.parts[id])
		k.messages(k.parts[id])
	}
	k.waits()
	for name, v := range k.figures {
		k.set.Figure(name, v)
	}
	if k.figures["handovers"] == 0 && !run.Unwell() { // or else the stall says why
		k.set.Undecided("no rebalance moved a partition to another member")
	}
	return k.set.Result()
}

func (k *check) read() {
	for _, p := range k.run.Parts {
		k.part(p.ID)
	}
	began := make(map[tenant]*act)
	for inv, done := range k.run.Pairs() {
		if inv.F == histories.Poll || inv.Member == nil && inv.F != histories.Committed {
			continue
		}
		a := &act{inv: inv, done: inv, outcome: histories.Info}
		if done != nil && (done.Member != nil) == (inv.Member != nil) {
			a.done, a.outcome = done, done.Type
		}
		k.acts = append(k.acts, a)
		switch who := (tenant{a.who(), inv.Part}); {
		case inv.F == histories.Commit && a.outcome != histories.Fail:
			p := k.part(inv.Part)
			p.commits = append(p.commits, &commit{act: a, began: began[who]})
		case inv.F == histories.Committed && a.ok():
			p := k.part(inv.Part)
			p.fetches, began[who] = append(p.fetches, a), a
		case inv.F == histories.Process && a.ok():
			p := k.part(inv.Part)
			p.processed = append(p.processed, a)
		}
	}
	for _, p := range k.parts {
		slices.SortFunc(p.commits, func(a, b *commit) int { return cmp.Compare(a.inv.Index, b.inv.Index) })
	}
}

// tenant is a member in one partition.
type tenant struct {
	name string
	part int32
}

func (k *check) part(id int32) *partition {
	if k.parts[id] == nil {
		k.parts[id] = &partition{id: id, regressed: make(map[*act]*commit)}
	}
	return k.parts[id]
}
