// Package groups checks that a consumer group processes every message, keeps its committed offsets,
// assigns each partition to one member at a time, rejects commits from fenced members, and recovers
// after faults. It does not check the log: a lost message does not count as skipped.
//
// The definitions are in cli/explain.yaml.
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
// Result.Figures has:
//
//   - processed: processed messages, including redeliveries
//   - redelivered: redeliveries of messages that were not known to be committed
//   - handovers: reassignments of a partition to another member
//   - commits: acknowledged offset commits
//   - fenced_commits: rejected commits of former members
//   - stale_offsets: old offsets that a deposed coordinator may have returned
//   - longest_wait_ms: the longest streak of failed requests
//   - coordinators: the number of nodes that acknowledged commits
type Checker struct{ guarantees contract.Terms }

var _ checker.Checker = (*Checker)(nil)

// New returns a checker for the guarantees of a configuration.
func New(t contract.Terms) *Checker { return &Checker{t} }

// Name implements checker.Checker.
func (*Checker) Name() string { return "group" }

// operation is an invocation with its completion. If it never completed, its outcome is Info, and
// done equals inv.
type operation struct {
	inv, done *histories.Op
	outcome   histories.Type
}

func (op *operation) ok() bool { return op.outcome == histories.OK }

// memberName returns the name of the member that invoked the operation.
func (op *operation) memberName() string {
	if op.inv.Member == nil {
		return "an observer"
	}
	return op.inv.Member.Name
}

// node returns the responding node, for explanations.
func (op *operation) node() string { return recorded.OrSystem(op.done.Node) }

// doneTime returns the formatted completion time, for explanations.
func (op *operation) doneTime() string { return histories.Seconds(op.done.Time) }

// witnesses returns the indexes of operations. It leaves out those that are nil.
func witnesses(ops ...*operation) (all []int64) {
	for _, op := range ops {
		if op != nil {
			all = append(all, op.inv.Index, op.done.Index)
		}
	}
	return all
}

// checkState is the state of one call of Check.
type checkState struct {
	run        *recorded.Run
	guarantees *contract.Terms
	ops        []*operation // the group's operations except polls, in completion order
	parts      map[int32]*partition
	findings   finding.Set
	metrics    map[string]float64
}

// partition holds the group's operations on one partition.
type partition struct {
	id        int32
	commits   []*commit    // the commits that were not rejected, in invocation order
	fetches   []*operation // successful offset fetches, in completion order
	processed []*operation
	// regressed maps each fetch that returned a regressed offset to the commit that it missed.
	regressed map[*operation]*commit
}

// Check implements checker.Checker. The verdict is Unknown if no partition was ever reassigned.
func (c *Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return finding.Unknown(err.Error())
	}
	cs := &checkState{run: run, guarantees: &c.guarantees, parts: make(map[int32]*partition), metrics: make(map[string]float64)}
	cs.indexOperations()
	cs.checkOwnership()
	for id := range finding.UntilCanceled(ctx, &cs.findings, slices.Sorted(maps.Keys(cs.parts))) {
		cs.checkOffsets(cs.parts[id])
		cs.checkMessages(cs.parts[id])
	}
	cs.checkOutages()
	for name, v := range cs.metrics {
		cs.findings.SetMetric(name, v)
	}
	if cs.metrics["handovers"] == 0 && !run.Unwell() { // a failed recovery is already reported as a stall
		cs.findings.AddInconclusive("no rebalance moved a partition to another member")
	}
	return cs.findings.Result()
}

func (cs *checkState) indexOperations() {
	for _, p := range cs.run.Parts {
		cs.partitionFor(p.ID)
	}
	lastFetch := make(map[memberPartition]*operation)
	for inv, done := range cs.run.Pairs() {
		if inv.F == histories.Poll || inv.Member == nil && inv.F != histories.Committed {
			continue
		}
		op := &operation{inv: inv, done: inv, outcome: histories.Info}
		if done != nil && (done.Member != nil) == (inv.Member != nil) {
			op.done, op.outcome = done, done.Type
		}
		cs.ops = append(cs.ops, op)
		switch p, key := cs.partitionFor(inv.Part), (memberPartition{op.memberName(), inv.Part}); {
		case inv.F == histories.Commit && op.outcome != histories.Fail:
			p.commits = append(p.commits, &commit{operation: op, startFetch: lastFetch[key]})
		case inv.F == histories.Committed && op.ok():
			p.fetches, lastFetch[key] = append(p.fetches, op), op
		case inv.F == histories.Process && op.ok():
			p.processed = append(p.processed, op)
		}
	}
	for _, p := range cs.parts {
		slices.SortFunc(p.commits, func(a, b *commit) int { return cmp.Compare(a.inv.Index, b.inv.Index) })
	}
}

// memberPartition identifies a member and one of its partitions.
type memberPartition struct {
	name string
	part int32
}

func (cs *checkState) partitionFor(id int32) *partition {
	if cs.parts[id] == nil {
		cs.parts[id] = &partition{id: id, regressed: make(map[*operation]*commit)}
	}
	return cs.parts[id]
}
