package diagnosis

import (
	"cmp"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Explanation says how one anomaly came about.
type Explanation struct {
	Cause string
	fact.Account
	Citations
	Particulars
	Remedy  string  // the settings that would have prevented the anomaly
	LogSpan logSpan // where a server may have logged the event
}

// logSpan is the part of a server's log in which it became a leader. See cause.LogSpan.
type logSpan struct {
	Node      string
	Part      int32
	From, To  int64
	Recovered bool
}

// Particulars are the parts of an explanation that differ between anomalies with the same account.
type Particulars struct {
	From      int64 // the time of the account's opening, in ns
	Until     int64 // the time of the last fault or outcome that it mentions, in ns
	Origin    Origin
	Survivors fact.Nodes           // the nodes that still had the message when a leader took over without it
	WasRead   bool                 // the sentence must mention that a consumer read the message
	Missed    *wording.MissedWrite // for a stale read
}

// explained returns an explanation that has only its opening, which happened at a time in ns.
func explained(name string, opening fact.Fact, at int64) *Explanation {
	ex := &Explanation{Cause: name, Account: fact.Account{Opening: opening}, Particulars: Particulars{From: at}}
	ex.AddNodes(opening.Nodes.Names()...)
	return ex
}

// LossOf is like explained, for messages that a log has lost.
func LossOf(name string, opening fact.Fact, at int64) *Explanation {
	ex := explained(name, opening, at)
	ex.Loss = true
	return ex
}

// Citations are the nodes and faults that a cause or an incident refers to.
type Citations struct {
	Nodes  []string
	Faults []int // indexes into Events.Strikes
}

// AddNodes ignores empty names.
func (c *Citations) AddNodes(nodes ...string) {
	for _, n := range nodes {
		if n != "" {
			c.Nodes = records.AppendNew(c.Nodes, n)
		}
	}
}

// Add merges other into c.
func (c *Citations) Add(other Citations) {
	c.AddNodes(other.Nodes...)
	for _, i := range other.Faults {
		c.Faults = records.AppendNew(c.Faults, i)
	}
}

// Cite records that an explanation mentions a fault. It returns a fact of the given kind about the
// fault's start on all its nodes.
func (ex *Explanation) Cite(run *recorded.Run, kind fact.Kind, fault *histories.Strike) fact.Fact {
	ex.Faults, ex.Until = records.AppendNew(ex.Faults, records.FaultIndex(run, fault)), max(ex.Until, fault.From)
	ex.AddNodes(fault.Nodes...)
	return fact.Fact{Kind: kind, At: fault.From, Fault: fault, Nodes: fact.On(fault.Nodes...)}
}

// addContext cites faults that destroyed nothing. It skips nil, and those that are cited already.
func (ex *Explanation) addContext(run *recorded.Run, faults ...*histories.Strike) {
	for _, fault := range faults {
		if fault != nil && !slices.Contains(ex.Faults, records.FaultIndex(run, fault)) {
			ex.Context = append(ex.Context, ex.Cite(run, fact.Injected, fault))
		}
	}
}

// acknowledgedBy returns the opening of the account of an acknowledged message.
func acknowledgedBy(node string) fact.Fact {
	return fact.Fact{Kind: fact.Acknowledged, Nodes: fact.On(node)}
}

// LastEvent returns the time of the last event in an account, in ns.
func (ex *Explanation) LastEvent() (at int64) {
	for _, facts := range [][]fact.Fact{ex.Context, ex.Events} {
		for i := range facts {
			if facts[i].At != histories.Never {
				at = max(at, facts[i].At)
			}
		}
	}
	return at
}

// AccountTree finds the explanations that have the same facts. Each path from its root is a sequence of
// facts.
type AccountTree struct {
	next  map[accountStep]*AccountTree
	first *Explanation // the first one whose facts end here
}

type accountStep struct {
	fact.Fact
	name, remedy string
}

// Shared returns the first explanation with the same cause, remedy and facts as ex. Times count as
// equal if a sentence cannot tell them apart: the partitions of one leader fail over within
// milliseconds of each other.
func (t *AccountTree) Shared(ex *Explanation) *Explanation {
	t = t.child(accountStep{ex.Opening, ex.Cause, ex.Remedy})
	for _, facts := range [][]fact.Fact{ex.Context, ex.Events, ex.Outcome} {
		for _, f := range facts {
			f.At = int64(time.Duration(f.At).Round(wording.Resolution))
			t = t.child(accountStep{Fact: f})
		}
	}
	t.first = cmp.Or(t.first, ex)
	return t.first
}

func (t *AccountTree) child(step accountStep) *AccountTree {
	child := t.next[step]
	if child == nil {
		if t.next == nil {
			t.next = make(map[accountStep]*AccountTree)
		}
		child = new(AccountTree)
		t.next[step] = child
	}
	return child
}

// The names of causes. Package cause exports and describes them.
const (
	NeverCopied           = "never-copied"
	NeverFlushed          = "never-flushed"
	CutOff                = "cut-off"
	AllCopiesDestroyed    = "all-copies-destroyed"
	LostInRecovery        = "lost-in-recovery"
	RemovedReplicaElected = "removed-replica-elected"
	SplitBrain            = "split-brain"
	ConsumerOffline       = "consumer-offline"
	NotRedelivered        = "not-redelivered"
	RemovalUndone         = "removal-undone"
	Overwritten           = "overwritten"
	TopicGone             = "topic-gone"
	RemovedByRetention    = "removed-by-retention"
	AnsweredBeforeStored  = "answered-before-stored"
	EarlyAck              = "early-ack"
	SkippedByReader       = "skipped-by-reader"
	SentAgain             = "sent-again"
	FormerLeader          = "former-leader"
	LaggingReplica        = "lagging-replica"
	WrongComparison       = "wrong-comparison"
	LateRequest           = "late-request"
	LostMarker            = "lost-marker"
	LostCoordinatorState  = "lost-coordinator-state"
	BrokenRule            = "broken-rule"
	NodeDown              = "node-down"
	NotKnown              = "not-known"
)
