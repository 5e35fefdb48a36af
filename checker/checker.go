// Package checker defines the interface of history checkers and runs them. Each subpackage checks
// one family of properties.
//
// Checkers do not know a configuration's guarantees: package judge decides whether an anomaly is
// allowed. A checker must be deterministic and must do no I/O.
package checker

import (
	"context"
	"io"

	"github.com/assay-project/assay/histories"
)

// Verdict is the outcome of a check. Combine verdicts with Worse, not by comparing numbers.
type Verdict uint8

// The zero Verdict is Unknown, so that a forgotten one cannot pass.
const (
	Unknown Verdict = iota // inconclusive: the checker timed out, failed or had nothing to check
	Valid                  // the property holds in this history
	Invalid                // the property is violated, and an Anomaly proves it
)

// Fenced is the fencing grace period: how long, in ns, a deposed leader may keep responding after a
// promotion, once every fault is healed. It is a generous bound on the time to learn of the new
// epoch.
const Fenced = int64(2e9)

// Class names a kind of anomaly. Each has one definition in cli/explain.yaml.
type Class string

// Anomaly classes of logs. They have the same names as in jepsen.tests.kafka where possible. The
// less obvious ones are:
//
//   - Unseen: an acknowledged message that consumers did not get, but that is not known to be lost
//   - Phantom: a message that was read from a partition without having been sent to it
//   - RolledBackRead: a message that was read, and later disappeared from the log
//   - WeakAckLie: a message that is on fewer replicas than its acknowledgement guaranteed
//   - EarlyAck: a message that was acknowledged, or served, before it had the guaranteed copies
//   - Stall: the system was unavailable for longer than the faults explain
const (
	LostWrite           Class = "lost-write"
	Unseen              Class = "unseen"
	Duplicate           Class = "duplicate"
	Phantom             Class = "phantom"
	AbortedRead         Class = "aborted-read"
	InconsistentOffsets Class = "inconsistent-offsets"
	NonmonotonicSend    Class = "nonmonotonic-send"
	NonmonotonicKey     Class = "nonmonotonic-key"
	NonmonotonicPoll    Class = "nonmonotonic-poll"
	PollSkip            Class = "poll-skip"
	UncommittedRead     Class = "uncommitted-read"
	RolledBackRead      Class = "rolled-back-read"
	StaleRead           Class = "stale-read"
	OffsetRegress       Class = "offset-regress" // a consumer group's committed offset decreased
	WrongListOffset     Class = "wrong-list-offset"
	ReplicaDivergence   Class = "replica-divergence"
	WeakAckLie          Class = "weak-ack-lie"
	EarlyAck            Class = "early-ack"
	Nonlinearizable     Class = "nonlinearizable"
	Stall               Class = "stall"
	Invariant           Class = "invariant" // the nodes' event logs break a rule of replication
)

// Anomaly classes of consumer groups, besides OffsetRegress.
const (
	SkippedMessage Class = "skipped-message" // the group committed past a message that it never processed
	PhantomOffset  Class = "phantom-offset"  // the group has an offset that was never committed
	TwoOwners      Class = "two-owners"      // two members owned one partition at once
	StaleCommit    Class = "stale-commit"    // a fenced member's commit was accepted
	Reprocessed    Class = "reprocessed"     // messages were processed again after their commit
	StuckGroup     Class = "stuck-group"     // the group was unavailable for too long, or never caught up
)

// Classes of transactions, besides AbortedRead, LostWrite and SkippedMessage.
const (
	LostTransaction     Class = "lost-transaction"     // the commit was acknowledged, and none of it took effect
	TornTransaction     Class = "torn-transaction"     // only some of its records and offsets took effect
	HangingTransaction  Class = "hanging-transaction"  // it stays open in a partition and blocks the last stable offset
	PrecommittedRead    Class = "precommitted-read"    // a record was read before its commit was requested
	DuplicateProcessing Class = "duplicate-processing" // two committed transactions processed the same input
	FencedCommit        Class = "fenced-commit"        // a producer committed after its successor had started
	G0                  Class = "G0"                   // a cycle of write-write dependencies
	G1c                 Class = "G1c"                  // a cycle with at least one write-read dependency
)

// Kind distinguishes anomalies of one class that guarantees treat differently.
type Kind string

// Kinds of UncommittedRead and NonmonotonicPoll.
const (
	// WithinResponse means that a response contradicts itself. No fault allows that.
	WithinResponse Kind = "within-response"
	// AcrossResponses means that a response contradicts an earlier one, as it may after a loss.
	AcrossResponses Kind = "across-responses"
)

// WithOffsets is the Kind of a LostTransaction or TornTransaction that lacks a consumer offset,
// besides any records in its Values.
const WithOffsets Kind = "with-offsets"

// Interim is the Kind of a ReplicaDivergence that was found during the workload by a scan, which is
// a direct read of one replica's log. That scan is the last op in Anomaly.Witnesses.
const Interim Kind = "interim"

// OfDelivery is the Kind of a Stall in which a queue delivered no message, although one was waiting.
const OfDelivery Kind = "delivery"

// Unlisted is the Kind of an anomaly that Run adds for a checker that failed without listing one. It
// has no evidence, so no exemption can allow it.
const Unlisted Kind = "unlisted"

// Anomaly describes one violation, both as structured data and as a sentence.
type Anomaly struct {
	Class Class `json:"class"`
	// Kind refines the class; empty if the class has no kinds.
	Kind Kind `json:"kind,omitempty"`
	// Part is the partition, or -1 if the anomaly does not concern a single partition.
	Part int32 `json:"part"`
	// Values identify the affected messages: each message has a unique integer value. Offsets are
	// their positions, if those matter.
	Values  []int64 `json:"values,omitempty"`
	Offsets []int64 `json:"offsets,omitempty"`
	// Txns are the numbers of the transactions involved (histories.Op.Txn), the faulty one first.
	Txns []int64 `json:"txns,omitempty"`
	// Witnesses are indexes of the ops that prove it, in history order.
	Witnesses []int64 `json:"witnesses"`
	// Response is the witness that found the wrong value in a register; 0 for other anomalies.
	Response int64 `json:"response,omitempty"`
	// Explanation is one sentence that a reader understands without the data.
	Explanation string `json:"explanation"`

	// The remaining fields describe an anomaly of the class Invariant. EarlyAck has At, Node and Detail.

	// Rule is the ID of the violated rule, such as "leader-completeness".
	Rule string `json:"rule,omitempty"`
	// At is the time of the violation, in ns since the start of the run; 0 if it is unknown.
	At int64 `json:"at_ns,omitempty"`
	// Node is the node that violated the rule; empty if it is unknown.
	Node string `json:"node,omitempty"`
	// Statement is what the rule requires, and Detail is what happened instead, without the time.
	// They are the clauses of Explanation, for reports that build their own sentence.
	Statement string `json:"statement,omitempty"`
	Detail    string `json:"detail,omitempty"`
	// Event is the node event that violated the rule, as its line in the event log. It is empty if the
	// rule was checked on something else, such as a client's response.
	Event string `json:"event,omitempty"`
}

// Result is the outcome of one Checker. A result with anomalies is always Invalid. Package judge
// may still allow an anomaly under an exemption: a documented condition, such as a power loss
// before a flush, under which a guarantee does not apply. An Invalid result without anomalies is
// never allowed.
type Result struct {
	Verdict   Verdict   `json:"verdict"`
	Anomalies []Anomaly `json:"anomalies,omitempty"`
	// ByDesign has examples of anomalies that Kafka's transactions allow in every configuration: G0,
	// and G1c with a write-write dependency. They are reported, but do not affect the verdict.
	ByDesign []Examples `json:"by_design,omitempty"`
	// Reason explains an Unknown verdict. With Invalid, it names the checks that were inconclusive.
	Reason string `json:"reason,omitempty"`
	// Figures are named metrics, e.g. "weak_sends": 12. A metric named after a class counts the
	// anomalies of that class, including any that Anomalies omits. Omitted anomalies cannot be
	// matched to an exemption, so they are never allowed.
	Figures map[string]float64 `json:"figures,omitempty"`
	// Losses is set by a checker that knows the contents of each disk. Exactly these losses are then
	// allowed, regardless of the configuration's exemptions. If nil, those exemptions apply.
	Losses []Loss `json:"-"`
	// Rules says how often each invariant applied, if the checker has named rules.
	Rules []RuleCount `json:"rules,omitempty"`
	// Linearizability is set by a checker that decides it for the whole history.
	Linearizability Linearizability `json:"linearizability,omitzero"`
	// Acknowledgements is set by the checker that counts the copies on the nodes' disks.
	Acknowledgements Acknowledgements `json:"acknowledgements,omitzero"`
	// Messages is set by the checker that looks for lost messages.
	Messages Messages `json:"messages,omitzero"`
}

// Examples counts the anomalies of one class, and keeps one of them.
type Examples struct {
	Count int64   `json:"count"`
	First Anomaly `json:"first"`
}

// RuleCount says how often one invariant applied in a run.
type RuleCount struct {
	Rule   string `json:"rule"`   // as in Anomaly.Rule
	Number int    `json:"number"` // the rule's number in the invariant catalog
	// Checked counts the decided cases, including violations but not exemptions. If it is 0, the
	// run did not exercise the rule.
	Checked  int            `json:"checked"`
	Violated int            `json:"violated"`
	Exempted map[string]int `json:"exempted,omitempty"` // by the name of the exemption
	Missing  string         `json:"missing,omitempty"`  // evidence that the rule needs and the run lacks
}

// Loss is a range of messages of one partition that are gone for a reason that the configuration
// allows.
type Loss struct {
	Group       int     // the replication group
	Parts       []int32 // its numbers in the history, one per creation of its topic; nil if unknown
	At          int64   // ns; the earliest time at which the loss can be observed
	First, Last int64   // their offsets, both included
	From, Until int64   // when the first and the last one were stored, ns
	// Full includes messages that were acknowledged with the configured guarantee. Otherwise the loss
	// covers only messages that were read early or acknowledged with fewer replicas.
	Full bool
	// Offsets means that the partition belongs to the internal topic that stores the offsets and
	// members of consumer groups.
	Offsets bool
	// Transactions means that the partition belongs to the transaction coordinator's state log.
	Transactions bool
	// Reason is the exemption that allows the loss. It names no nodes or times, so it is the same in
	// every run.
	Reason string
	// Scope names the nodes and times. It may be empty.
	Scope string
	// Name identifies the exemption, and Source is the document that it rests on. Both may be empty.
	Name, Source string
}

// Checker checks one family of properties. It may be called from several goroutines. If ctx ends
// before it is done, the result is Unknown.
type Checker interface {
	Name() string
	Check(ctx context.Context, h histories.Reader) Result
}

// Follower is a Checker whose anomalies can follow from message loss; it is unrelated to follower
// replicas. For example, a log loses its tail, and another message gets the offset of a lost one.
type Follower interface {
	// FollowsLoss returns the classes of such anomalies. If the loss of a message is allowed, so
	// are anomalies of these classes about that message. The checker need not report the loss as
	// well. It should name the missing write in Anomaly.Values; see
	// examples/extensions/checker.md.
	FollowsLoss() []Class
}

// Scanner is a Checker that needs scans of single replicas to find some classes.
type Scanner interface {
	// NeedsScans returns these classes. They are not checked if a system does not support scans.
	NeedsScans() []Class
}

// Drawer is a Checker that can visualize its anomalies.
type Drawer interface {
	// Visualize writes a picture of the first anomaly of a partition, as a self-contained HTML
	// page. If there is nothing to draw, it returns an error.
	Visualize(ctx context.Context, h histories.Reader, part int32, w io.Writer) error
}
