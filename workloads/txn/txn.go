// Package txn is the workload for Kafka transactions. All its clients share one topic:
//
//   - Transactional producers write to several partitions, and then commit or abort.
//   - Group members consume, transform and produce, with their offsets in the transaction.
//   - Plain producers write between the transactions.
//   - Consumers read at both isolation levels.
//   - Optionally, a client deletes old records.
//
// The run's rate paces all of them. A transaction has two to four batches, and always uses
// acks=all. A member produces to the next partition, and seeks back unless its transaction commits.
// Three consumers use read_committed and one read_uncommitted, and a quarter of their polls reread
// old offsets. At the end, every partition is read at both isolation levels, to tell aborted
// records from missing ones.
//
// About once in the time of the option churn, 10 s by default, each producer and member fails
// during a transaction. It crashes, continues as a zombie after a successor has taken its
// transactional ID, or pauses until its transaction or session has expired. Some offset commits
// have oversized metadata, to check that a rejected offset does not stay pending. Clients always
// follow the protocol, so every anomaly is the cluster's. histories.CommitTxn specifies the
// client's operations.
//
// Keys are unique, so only aborted records may disappear from a compacted topic. Kafka compacts it
// every few seconds. With the option trims, a client deletes up to the older half of each
// partition. It first rereads that range, and keeps it if a record is missing, corrupt or
// duplicated. Replicas are then compared from the log start offset. Swarm runs on Kafka choose
// compaction, deletions or both.
//
// On a Kafka cluster that assay starts, the transaction log has one partition, and the topic's
// replication.factor and min.insync.replicas.
package txn

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/txn"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

// Name is the name of the workload, of its topic and of its consumer group.
const Name = "txn"

// Workload is the txn workload, for one run.
type Workload struct {
	cfg   config
	scans bool

	verified   atomic.Bool // Setup has checked that the cluster supports the workload
	senderOnce sync.Once
	sender     *partitions.Sender
	stopped    chan struct{} // closed when Act returns

	transactions, instances atomic.Int64   // counters, for unique numbers and names
	lastStableOffsets       []atomic.Int64 // by partition: the LSO in the latest response
	outputs                 sync.Map       // the values that group members produced
	expected                *expectedLog   // empty unless cfg.trims is set
}

var (
	_ harness.Workload = (*Workload)(nil)
	_ harness.Acting   = (*Workload)(nil)
	_ harness.Settling = (*Workload)(nil)
)

// New returns the workload for the options of a run. scans says whether the target can read
// individual replicas.
func New(options map[string]string, scans bool) (*Workload, error) {
	cfg, err := parseConfig(options)
	if err != nil {
		return nil, err
	}
	return &Workload{
		cfg:               cfg,
		scans:             scans,
		stopped:           make(chan struct{}),
		lastStableOffsets: make([]atomic.Int64, cfg.partitions),
		expected:          newExpectedLog(),
	}, nil
}

// Name implements harness.Workload.
func (*Workload) Name() string { return Name }

// Functions implements harness.Workload. It lists the operation types and their result fields.
func (w *Workload) Functions() []harness.Function {
	const read = harness.FieldHW | harness.FieldMsgs | harness.FieldStart
	const send = harness.FieldOffset | harness.FieldMsgs | harness.FieldSeq | harness.FieldStamp | harness.FieldAcks
	all := []harness.Function{
		{Name: histories.CommitTxn},
		{Name: histories.AbortTxn},
		{Name: histories.InitTxn},
		{Name: histories.Send, Answer: send},
		{Name: histories.Poll, ReadOnly: true, Answer: read},
		{Name: histories.Final, ReadOnly: true, Answer: read},
		{Name: histories.Join},
		{Name: histories.Heartbeat},
		{Name: histories.Leave},
		{Name: histories.Commit},
		{Name: histories.Committed, ReadOnly: true, Answer: harness.FieldOffset},
	}
	if w.cfg.trims {
		all = append(all, harness.Function{Name: histories.Trim, Answer: harness.FieldStart})
	}
	if w.scans {
		all = append(all, harness.Function{Name: histories.Scan, ReadOnly: true, Answer: read})
	}
	return all
}

// Generator implements harness.Workload. It generates the non-transactional sends.
func (w *Workload) Generator(seed uint64) harness.Generator {
	if w.cfg.trims {
		return trackedSender{w.senderFor(seed), w.expected}
	}
	return w.senderFor(seed)
}

// senderFor returns the source of all the run's values.
func (w *Workload) senderFor(seed uint64) *partitions.Sender {
	w.senderOnce.Do(func() {
		w.sender = &partitions.Sender{Seed: seed, Partitions: w.cfg.partitions, OpsPerSend: opsPerSend, NoAcks: w.cfg.noAcks}
	})
	return w.sender
}

// txnRun is the state shared by a run's actors: its transactional producers, group members and
// consumers.
type txnRun struct {
	*Workload
	harness.Scene
	start time.Time
}

// Act implements harness.Acting. It runs the actors until the load phase ends.
func (w *Workload) Act(ctx context.Context, run harness.Scene) {
	defer close(w.stopped)
	r := &txnRun{w, run, time.Now()}
	var actors sync.WaitGroup
	for i := range w.cfg.producers {
		actors.Go(func() { r.runProducer(ctx, i) })
	}
	for i := range w.cfg.members {
		actors.Go(func() { r.runMember(ctx, i) })
	}
	for i := range consumerCount {
		actors.Go(func() { r.runConsumer(ctx, i) })
	}
	if w.cfg.trims {
		actors.Go(func() { r.runTrimmer(ctx) })
	}
	actors.Wait()
}

// Finals implements harness.Workload. Each partition is read at both isolation levels, which
// distinguishes an aborted record from a missing one.
func (w *Workload) Finals(c harness.Cluster) [][]harness.FinalRead {
	stages := partitions.FinalReads(c, []harness.Topic{{Partitions: w.cfg.partitions}}, w.scans)
	var committed []harness.FinalRead
	for _, read := range stages[0] {
		read.Op.ReadCommitted = true
		committed = append(committed, read)
		if w.cfg.members > 0 {
			committed = append(committed, harness.FinalRead{Op: stableOffsetFetch(read.Op.Part)})
		}
	}
	return slices.Insert(stages, 1, committed)
}

// Judging returns the checkers and the required evidence for a history of the workload.
func Judging(t contract.Terms) judge.Rules {
	rules := partitions.CheckerRules(t)
	rules.Checkers = append([]checker.Checker{txn.New(txn.Config{ExpiryInterval: t.TxnExpiry}), groupEvidence{}}, rules.Checkers...)
	rules.Evidence.Acknowledged = append(rules.Evidence.Acknowledged, histories.CommitTxn)
	return rules
}

func newOp(f string, part int32) histories.Op {
	op := histories.New(histories.Invoke, 0, f)
	op.Part = part
	return op
}

// stableOffsetFetch returns an OffsetFetch with RequireStable, which fails while a transactional
// offset commit is pending.
func stableOffsetFetch(part int32) histories.Op {
	op := newOp(histories.Committed, part)
	op.ReadCommitted = true
	return op
}
