// Package txn checks Kafka transactions: atomicity of records and consumer offsets, read_committed
// isolation, exactly-once processing, fencing, and that every transaction ends.
//
// It does not check the log itself. Packages delivery and order find lost, duplicated and skipped
// records, transactional or not. The definitions are in cli/explain.yaml.
package txn

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Config describes the cluster. Its zero value fits Kafka's defaults.
type Config struct {
	// ExpiryInterval is how often the coordinator looks for timed-out transactions. Values below
	// Kafka's default of 10 s count as that default.
	ExpiryInterval time.Duration
}

// Checker checks transactions in O(n log n) time. It needs no search, because one record or offset
// reveals the outcome of an indeterminate transaction.
//
// Statistics: the number of anomalies of each class; txns_committed, txns_aborted and
// txns_indeterminate, as their producers saw them; txns_indeterminate_committed; txn_inputs: records
// that committed transactions processed.
type Checker struct{ cfg Config }

var _ checker.Checker = (*Checker)(nil)

// New returns the checker.
func New(cfg Config) *Checker { return &Checker{cfg} }

// Name implements checker.Checker.
func (*Checker) Name() string { return "txn" }

// Check implements checker.Checker. The verdict is Unknown if no transaction committed a record, or
// if the final state of a partition or of its consumer offset is unknown.
func (c *Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return finding.Unknown(err.Error())
	}
	k := &checkState{Config: c.cfg, run: run.Whole(), view: run, txns: make([]*transaction, len(run.Txns)), inits: initsByID(run)}
	for i := range k.txns {
		k.txns[i] = &transaction{Txn: &run.Txns[i]}
	}
	steps := []func(){
		k.observeRecords, k.observeOffsets, // these decide the outcomes that the other steps use
		k.checkIsolation, k.checkAtomicity, k.checkProcessing, k.checkFencing, k.checkHanging, k.checkCycles,
		k.checkInitsAfterRecovery, k.checkCommitsAfterRecovery, k.checkGroupAfterRecovery, k.checkEvidence, k.requireFinalReads, k.recordStatistics,
	}
	for step := range finding.UntilCanceled(ctx, &k.set, steps) {
		step()
	}
	result := k.set.Result()
	result.ByDesign = k.byDesign
	return result
}

// checkState is the state of one call of Check.
type checkState struct {
	Config
	run     *recorded.Run  // in which a committed record is Gone even if compaction removed it
	view    *recorded.Run  // may be Retained or Compacted
	txns    []*transaction // parallel to run.Txns
	records []record       // parallel to run.Sends
	offsets []*offsetHistory
	inits   map[string][]*recorded.Init

	set      finding.Set
	byDesign []checker.Examples
}

// transaction is a transaction with the evidence of its outcome.
type transaction struct {
	*recorded.Txn
	// seen is an effect that a reader observed, preferably one that did not go missing; zero if none.
	seen effect
	// missing lists the acknowledged effects that a reader proved absent, records first.
	missing []effect
}

// effect is a record or an offset of a transaction, with the read that shows or misses it.
type effect struct {
	send   int32         // index into Run.Sends, unless commit is set
	commit *offsetCommit // nil for a record
	read   int64         // index of the read's completion
}

func (t *transaction) observed() bool { return t.seen.read != 0 }

// committed reports whether the commit was acknowledged, or was indeterminate and had an effect.
func (t *transaction) committed() bool {
	return t.Outcome == histories.OK || t.Outcome == histories.Info && t.observed()
}

// aborted reports whether the transaction certainly did not commit.
func (t *transaction) aborted() bool {
	return t.Outcome == histories.Fail || !t.committed() && len(t.missing) > 0
}

// String names the transaction in an explanation.
func (t *transaction) String() string {
	if t.By.ID == "" {
		return fmt.Sprintf("transaction %d", t.Number)
	}
	return fmt.Sprintf("transaction %d (transactional ID %s)", t.Number, t.By.ID)
}

// describeOutcome describes the outcome that the producer saw, as a phrase that can follow
// t.String().
func (t *transaction) describeOutcome() string {
	switch {
	case t.Outcome == histories.OK:
		return "committed at " + histories.Seconds(t.End.Return)
	case t.Outcome == histories.Info:
		return "had an indeterminate commit at " + histories.Seconds(t.Commit.Call)
	case t.End.F == histories.AbortTxn:
		return "was aborted at " + histories.Seconds(t.End.Call)
	case t.End.Is():
		return "had its commit rejected at " + histories.Seconds(t.End.Return)
	}
	return "never requested a commit"
}

// anomaly returns an anomaly of the transaction, with its end as a witness.
func (t *transaction) anomaly(class checker.Class, part int32, witnesses ...int64) checker.Anomaly {
	return checker.Anomaly{Class: class, Part: part, Txns: []int64{t.Number}, Witnesses: append(witnesses, t.endOps()...)}
}

func (t *transaction) endOps() (ops []int64) {
	for _, s := range []*recorded.Step{&t.Commit, &t.End} {
		if s.Is() {
			ops = append(ops, s.Invoke, s.Done)
		}
	}
	return ops
}

// noPart is the partition of an anomaly that is not about a single one.
const noPart = -1

// checkEvidence makes the verdict Unknown if the history has too little evidence to reveal an
// anomaly.
func (k *checkState) checkEvidence() {
	checked, unread := 0, 0
	for _, t := range k.txns {
		if !t.committed() {
			continue
		}
		for _, s := range t.Sends {
			if r := &k.records[s]; r.firstRead != 0 || r.missedBy != 0 {
				checked++
			} else if k.run.Sends[s].Type == histories.OK {
				unread++
			}
		}
	}
	switch {
	case checked+unread == 0:
		k.set.AddInconclusive("no transaction committed a record")
	case checked == 0:
		k.set.AddInconclusive("no read_committed consumer read a committed record")
	}
}

func (k *checkState) requireFinalReads() {
	transactional := func(s int32) bool { return k.run.Sends[s].Txn != 0 }
	for _, p := range k.run.Parts {
		switch {
		case p.Over.Is(), !slices.ContainsFunc(p.Sends, transactional):
		case !p.Committed.Complete:
			k.set.AddInconclusive(fmt.Sprintf("partition %d has no complete read_committed final read", p.ID))
		case !p.FinalLog.Known:
			k.set.AddInconclusive(fmt.Sprintf("partition %d has no complete read_uncommitted final read", p.ID))
		}
	}
	for _, o := range k.offsets {
		if !o.hanging && !k.hasFinalFetch(o) {
			k.set.AddInconclusive(fmt.Sprintf("the consumer group's final offset for partition %d is unknown", o.part))
		}
	}
}

func (k *checkState) recordStatistics() {
	outcomes, resolved := make(map[histories.Type]float64), 0.0
	for _, t := range k.txns {
		outcomes[t.Outcome]++
		if t.Outcome == histories.Info && t.committed() {
			resolved++
		}
	}
	k.set.SetMetric("txns_committed", outcomes[histories.OK])
	k.set.SetMetric("txns_aborted", outcomes[histories.Fail])
	k.set.SetMetric("txns_indeterminate", outcomes[histories.Info])
	k.set.SetMetric("txns_indeterminate_committed", resolved)
}
