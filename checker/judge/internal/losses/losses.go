// Package losses determines which log entries a run lost, and rules on each loss once, using the
// guarantee's exemptions (contract.Permit). Package judge matches all other anomalies against this
// list.
//
// A survivor is an acknowledged record that kept its offset. A loss mechanism, such as a failover
// or a power loss, limits the records that an exemption covers.
//
//	logged.go       losses that the nodes' event logs show
//	records.go      records that were acknowledged or read, and then lost
//	partition.go    the clients' view of a partition, compared with its final contents
//	truncations.go  lost tails, including markers and entries that no client saw
//	unobserved.go   logs that clients cannot read: consumer offsets and transaction state
//	faults.go       the faults that can have affected a message
//	explain.go      the losses that can explain another anomaly
//	branches.go     the reported losses, with bounds that depend on no exemption
//	recovery.go     when the cluster had recovered from the fault behind an exemption
//	mechanism*.go   the messages that an exemption's mechanism can affect
package losses

import (
	"iter"
	"math"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Log is the kind of log that lost entries.
type Log string

// Kinds of log.
const (
	Partition Log = "partition" // of a topic; also a queue or a register
	Offsets   Log = "consumer-offsets"
	TxnState  Log = "transaction-state"
)

// Evidence says how a loss is known.
type Evidence string

// Kinds of evidence.
const (
	Logged    Evidence = "event-log"  // the nodes logged it
	Missing   Evidence = "missing"    // an entry that was acknowledged or read is gone
	Truncated Evidence = "truncation" // the log was seen to end below an earlier high watermark
	Possible  Evidence = "possible"   // an exemption applies, and nothing proves or rules out a loss
)

// Unbounded is the last offset of a loss whose extent is unknown.
const Unbounded = math.MaxInt64 - 1

// Loss is a range of entries that one log lost. All times are in ns.
type Loss struct {
	Log                     Log
	Group                   int     // the replication group, or contract.AnyGroup
	Parts                   []int32 // nil for any partition of the group
	TxnID                   string  // the transactional ID whose state was lost; empty for any
	First, Last             int64   // offsets, both included
	StoredFrom, StoredUntil int64   // when the entries were stored
	Earliest, Latest        int64   // bounds on when the entries disappeared
	Evidence                Evidence
	FullyAcked              bool // it may include entries with the configuration's full acknowledgement
	Holes                   bool // the log may have continued without reusing the offsets

	// Ruling is the decision about the loss. Markers is the decision about any transaction markers in
	// it, which are always written with acks=all.
	Ruling, Markers Ruling
}

var logSuffixes = map[Log]string{Offsets: " of consumer offsets", TxnState: " of transaction coordinator state"}

// ConsequenceRuling returns the ruling on an anomaly that the loss explains, such as a stale read.
// r is l.Ruling or l.Markers. If the loss is only possible, the anomaly is at best unspecified.
func (l *Loss) ConsequenceRuling(r Ruling) Ruling {
	suffix := logSuffixes[l.Log]
	switch {
	case r.Status == Forbidden:
		return Ruling{}
	case l.Evidence == Possible:
		r.Status = Unspecified
		r.Exemption.Reason = "a loss" + suffix + " would explain it, but none was observed: " + r.Exemption.Reason
	case r.Status == Unspecified:
		r.Exemption.Reason = "a consequence of a loss" + suffix + ": " + r.Exemption.Reason
	default:
		r.Exemption.Reason = "a consequence of an allowed loss" + suffix + ": " + r.Exemption.Reason
	}
	return r
}

// Overlaps reports whether the loss includes an offset from first to last.
func (l *Loss) Overlaps(first, last int64) bool { return first <= l.Last && last >= l.First }

// List holds the losses of one run. It builds indexes on demand, so it is not for concurrent use.
type List struct {
	All []*Loss
	// The policies of topic partitions and of the offsets topic.
	Messages, OffsetsTopic Policy

	*mechanismAnalyzer
	lifetimes *txnlife.Index
	txnState  Policy
	allAcks   *Policy // of transactional records and markers; &Messages unless other producers use weaker acks
	logged    []*Loss // nil without event logs
	records   recordMap[*Loss]
	sightings recordMap[sighting] // the last sighting of each lost record
	parts     map[int32]*partitionLog
	exempt    []*Loss // the losses that are not forbidden

	loggedTimes    intervals.Index       // parallel to logged: when the entries were stored
	deliveredAfter map[int64]int64       // see abandonedMessages
	exemptByLog    map[logKey]*logLosses // filled on demand, and cleared when exempt changes
}

// Find lists and rules on the losses of a run. resolved holds the guarantee's exemptions for that
// run.
func Find(run *recorded.Run, guarantee *contract.Promise, resolved contract.Contract, report *checker.Report, lifetimes *txnlife.Index) *List {
	ls := &List{
		deliveredAfter:    abandonedMessages(run, guarantee),
		mechanismAnalyzer: newMechanismAnalyzer(run, guarantee),
		lifetimes:         lifetimes,
		records:           recordMap[*Loss]{run: run.Whole()},
		sightings:         recordMap[sighting]{run: run.Whole()},
		exemptByLog:       make(map[logKey]*logLosses),
	}
	ls.Messages = ls.policyOf(extendWhileDiverged(resolved.List(), run, report))
	ls.OffsetsTopic = *ls.policyForRule(guarantee.Offsets.Log, &ls.Messages)
	ls.txnState = *ls.policyForRule(guarantee.TxnLog, &ls.OffsetsTopic)
	ls.allAcks = ls.policyForRule(guarantee.Transactional, &ls.Messages)

	ls.addLogged(report)
	if report.Verdict != checker.Invalid && len(run.Txns) == 0 {
		return ls // nothing is missing, and nothing needs an explanation
	}
	ls.addUnobserved()
	ls.addPartitions(report)
	return ls
}

// policyForRule returns the exemptions of a rule in this run, or fallback if the rule is nil.
func (ls *List) policyForRule(rule contract.Rule, fallback *Policy) *Policy {
	if rule == nil {
		return fallback
	}
	resolved, _ := contract.Promise{Permitted: rule, Assumed: ls.guarantee.Assumed}.After(contract.FactsOf(ls.run.Events))
	return new(ls.policyOf(resolved.List()))
}

func (ls *List) add(l Loss) *Loss {
	ls.All = append(ls.All, &l)
	if l.Ruling.Status != Forbidden {
		ls.exempt = append(ls.exempt, &l)
		clear(ls.exemptByLog)
	}
	return &l
}

// isEffective reports whether a permit for lost entries has any effect. If there are event logs,
// they decide which losses are allowed, and only unspecified permits still apply.
func (ls *List) isEffective(p *contract.Permit) bool { return ls.logged == nil || p.Doubtful }

// lossPermits returns the permits of a policy that let a log lose entries.
func (ls *List) lossPermits(policy *Policy) iter.Seq2[*contract.Permit, Ruling] {
	return ls.lossPermitsFor(policy, &contract.Case{Began: -histories.Never, Seen: histories.Never}, nil)
}

// lossPermitsFor is like lossPermits, but skips those whose period excludes a case, and those
// outside an optional scope. The scope may change during the iteration.
func (ls *List) lossPermitsFor(policy *Policy, c *contract.Case, scopeOf func(contract.Mechanism) permitScope) iter.Seq2[*contract.Permit, Ruling] {
	return func(yield func(*contract.Permit, Ruling) bool) {
		for i := policy.nextLossPermit(0, c, scopeOf); i >= 0; i = policy.nextLossPermit(i+1, c, scopeOf) {
			if p := &policy.permits[i]; ls.isEffective(p) && !yield(p, policy.rulings[i]) {
				return
			}
		}
	}
}

// AnyPartition selects the losses of all partitions.
const AnyPartition = -1

func (ls *List) affectsPartition(l *Loss, part int32) bool {
	inGroup := l.Group == contract.AnyGroup || l.Group == ls.Group(part)
	return part < 0 || inGroup && (l.Parts == nil || slices.Contains(l.Parts, part))
}

// Group returns the replication group of a partition.
func (ls *List) Group(part int32) int {
	if part < 0 {
		return contract.AnyGroup
	}
	return histories.GroupOf(part, ls.guarantee.Groups)
}

// Period returns the times of the first and the last of an anomaly's witnesses (the operations that
// prove it), including the sends of its messages. An anomaly without witnesses may have been seen
// at any time.
func Period(run *recorded.Run, a *checker.Anomaly) (began, seen int64) {
	began, seen = histories.Never, -1
	for op := range evidence.Witnesses(run, a.Witnesses) {
		if op.Process != histories.NemesisProcess || op.F == histories.Note {
			began, seen = min(began, op.Time), max(seen, op.Time)
		}
	}
	if seen < 0 {
		return 0, histories.Never
	}
	for _, value := range a.Values {
		if run.SendOf(value) >= 0 || !witnessesWrite(run, a, value) {
			began = min(began, run.SentAt(value))
		}
	}
	return began, seen
}

// witnessesWrite reports whether an anomaly's witnesses include the invocation that wrote a value.
// For a lost write, that may be an operation of an extension.
func witnessesWrite(run *recorded.Run, a *checker.Anomaly, value int64) bool {
	return slices.ContainsFunc(a.Witnesses, func(w int64) bool {
		op := run.Op(w)
		return op != nil && op.Type == histories.Invoke && op.Value == value && (IsWrite(op) || a.Class == checker.LostWrite)
	})
}

// writeOf returns the witness of the given type that writes value (see IsWrite), or nil.
func writeOf(run *recorded.Run, a *checker.Anomaly, value int64, typ histories.Type) *histories.Op {
	for _, w := range a.Witnesses {
		if op := run.Op(w); op != nil && op.Type == typ && op.Value == value && IsWrite(op) {
			return op
		}
	}
	return nil
}

// IsWrite reports whether an operation writes to a queue, a register or a compacted topic.
func IsWrite(op *histories.Op) bool {
	return op.F == histories.Enqueue || op.F == histories.Put || op.F == histories.CAS || op.F == histories.Tombstone
}

// SaturatingAdd adds a duration to a time, which may be histories.Never.
func SaturatingAdd(t, duration int64) int64 { return min(t, histories.Never-duration) + duration }
