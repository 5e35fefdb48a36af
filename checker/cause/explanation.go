package cause

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/histories"
)

// explanation says how one anomaly came about.
type explanation struct {
	name string
	fact.Account
	citations
	particulars
	remedy  string  // the settings that would have prevented the anomaly
	logSpan LogSpan // where a server may have logged the event
}

// particulars are the parts of an explanation that differ between anomalies with the same account.
type particulars struct {
	at        int64 // the time of the account's opening, in ns
	until     int64 // the time of the last fault or outcome that it mentions, in ns
	event     event
	survivors fact.Nodes           // the nodes that still had the message when a leader took over without it
	wasRead   bool                 // the sentence must mention that a consumer read the message
	missed    *wording.MissedWrite // for a stale read
}

// explained returns an explanation that has only its opening, which happened at a time in ns.
func explained(name string, opening fact.Fact, at int64) *explanation {
	return &explanation{name: name, Account: fact.Account{Opening: opening}, particulars: particulars{at: at}}
}

// lossOf is like explained, for messages that a log has lost.
func lossOf(name string, opening fact.Fact, at int64) *explanation {
	ex := explained(name, opening, at)
	ex.Loss = true
	return ex
}

// citations are the nodes and faults that a cause or an incident refers to.
type citations struct {
	nodes  []string
	faults []int // indexes into Events.Strikes
}

func (c *citations) addNodes(nodes ...string) {
	for _, n := range nodes {
		if n != "" {
			c.nodes = appendNew(c.nodes, n)
		}
	}
}

func (c *citations) add(other citations) {
	c.addNodes(other.nodes...)
	for _, i := range other.faults {
		c.faults = appendNew(c.faults, i)
	}
}

// appendNew appends an element that a list does not have yet.
func appendNew[T comparable](list []T, element T) []T {
	if slices.Contains(list, element) {
		return list
	}
	return append(list, element)
}

// sorted returns a sorted copy of a list. It is never nil, so that its JSON is a list.
func sorted[T cmp.Ordered](list []T) []T {
	list = append([]T{}, list...)
	slices.Sort(list)
	return list
}

// faultIndex returns the position of a fault in Events.Strikes. Timelines hold copies of the faults.
func (an *analyzer) faultIndex(fault *histories.Strike) int {
	all := an.run.Events.Strikes
	return sort.Search(len(all), func(i int) bool { return all[i].Inject >= fault.Inject })
}

// cite records that an explanation mentions a fault. It returns a fact of the given kind about the
// fault's start on all its nodes.
func (an *analyzer) cite(ex *explanation, kind fact.Kind, fault *histories.Strike) fact.Fact {
	i := an.faultIndex(fault)
	ex.faults, ex.until = appendNew(ex.faults, i), max(ex.until, fault.From)
	ex.addNodes(fault.Nodes...)
	return fact.Fact{Kind: kind, At: fault.From, Fault: &an.run.Events.Strikes[i], Nodes: fact.On(fault.Nodes...)}
}

// acknowledgedBy returns the opening of the account of an acknowledged message.
func acknowledgedBy(node string) fact.Fact {
	return fact.Fact{Kind: fact.Acknowledged, Nodes: fact.On(node)}
}

// lastEvent returns the time of the last event in an account, in ns.
func (ex *explanation) lastEvent() (at int64) {
	for _, facts := range [][]fact.Fact{ex.Context, ex.Events} {
		for i := range facts {
			if facts[i].At != histories.Never {
				at = max(at, facts[i].At)
			}
		}
	}
	return at
}

// accountTree finds the explanations that have the same facts. Each path from its root is a sequence of
// facts.
type accountTree struct {
	next  map[accountStep]*accountTree
	first *explanation // the first one whose facts end here
}

type accountStep struct {
	fact.Fact
	name, remedy string
}

// shared returns the first explanation with the same cause, remedy and facts as ex. Times count as
// equal if a sentence cannot tell them apart: the partitions of one leader fail over within
// milliseconds of each other.
func (t *accountTree) shared(ex *explanation) *explanation {
	t = t.child(accountStep{ex.Opening, ex.name, ex.remedy})
	for _, facts := range [][]fact.Fact{ex.Context, ex.Events, ex.Outcome} {
		for _, f := range facts {
			f.At = int64(time.Duration(f.At).Round(wording.Resolution))
			t = t.child(accountStep{Fact: f})
		}
	}
	t.first = cmp.Or(t.first, ex)
	return t.first
}

func (t *accountTree) child(step accountStep) *accountTree {
	child := t.next[step]
	if child == nil {
		if t.next == nil {
			t.next = make(map[accountStep]*accountTree)
		}
		child = new(accountTree)
		t.next[step] = child
	}
	return child
}
