package invariants

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories"
)

// Numbers of the rules. Those up to 12 are the ones that every replicated log has; see
// docs/anomalies.md.
const (
	numberLeader       = 1
	numberPromise      = 2
	numberEqual        = 3
	numberCopies       = 4
	numberKept         = 5
	numberInSync       = 6
	numberCounted      = 7
	numberFailed       = 8
	numberVisible      = 9
	numberProducers    = 11
	numberAhead        = 12
	numberRestart      = 13
	numberAck          = 14
	numberOffsets      = 15
	numberCut          = 16
	numberSafe         = 17
	numberBegins       = 18
	numberServes       = 19
	numberJoined       = 20
	numberRefused      = 21
	numberFollows      = 22
	numberDeleted      = 23
	numberLeft         = 24
	numberNames        = 25
	numberLost         = 26
	numberStops        = 27
	numberRemoved      = 28
	numberVote         = 29
	numberStays        = 30
	numberElected      = 31
	numberChange       = 32
	numberAsks         = 33
	numberWaits        = 34
	numberBack         = 35
	numberBest         = 36
	numberLeaves       = 37
	numberReturns      = 38
	numberJoins        = 39
	numberSettings     = 40
	numberActs         = 41
	numberElectable    = 42
	numberSound        = 43
	numberConfirmed    = 44
	numberGaps         = 45
	numberPromoted     = 46
	numberWrites       = 47
	numberServesInSync = 48
	numberShows        = 49
	numberAnew         = 50
	numberUpToDate     = 51
)

// Copies says what has to have an entry before it is committed.
type Copies struct {
	Nodes   int      // how many, the leader included
	Of      []string // the nodes whose copies count; nil: all
	Durable bool     // every copy has to be durable
	Leader  bool     // the leader's copy has to be durable
	Alone   bool     // a leader that has given up waiting for its followers may commit with its own copy alone
}

// OneLeader is the rule that one node at most leads, commits and writes in an epoch. names reports
// whether an epoch names a node as its leader; nil: epochs name nobody.
func OneLeader(names func(epoch int64, node string) bool) Rule {
	return Rule{
		Number: numberLeader, Name: "one node leads an epoch",
		on: []histories.NodeEventKind{histories.NodeLed, histories.NodeCommitted, histories.NodeAppended},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			g := n.group
			if e.Kind == histories.NodeAppended {
				if w := g.writers[e.Epoch]; n.wrote(e) && w != n {
					return fmt.Sprintf("%s wrote an entry of epoch %d at position %d, and %s had written others", n.name, e.Epoch, e.From, w.name)
				}
				return ""
			}
			did := "began to lead"
			if e.Kind == histories.NodeCommitted {
				did = fmt.Sprintf("committed position %d in", e.End)
			}
			switch l := g.leaders[e.Epoch]; {
			case l != nil && l != n:
				return fmt.Sprintf("%s %s epoch %d, which %s had led", n.name, did, e.Epoch, l.name)
			case names != nil && !names(e.Epoch, n.name):
				return fmt.Sprintf("%s %s epoch %d, which names another node", n.name, did, e.Epoch)
			case n.epoch != e.Epoch || !n.leading || n.joining:
				return fmt.Sprintf("%s %s epoch %d, while its disk said %s", n.name, did, e.Epoch, n.role())
			}
			return ""
		},
	}
}

// role says what the node's disk remembers.
func (n *node) role() string {
	text := fmt.Sprintf("epoch %d", n.epoch)
	if n.leading {
		text += ", leading"
	}
	if n.joining {
		text += ", joining"
	}
	return text
}

// Promise is the rule that a node never forgets an epoch that it has recorded.
func Promise() Rule {
	return Rule{
		Number: numberPromise, Name: "a recorded epoch is never taken back",
		on: []histories.NodeEventKind{histories.NodeOpened, histories.NodeRecorded},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			if e.Epoch >= n.previous || e.Kind == histories.NodeOpened &&
				s.struck([]string{n.name}, n.reopened.before, e.Time, histories.HarmDisk, histories.HarmBits) {
				return ""
			}
			return fmt.Sprintf("%s is in epoch %d, and had recorded epoch %d", n.name, e.Epoch, n.previous)
		},
	}
}

// EqualLogs is the rule that logs with entries of one epoch at one position are equal up to there.
// lossy says that a leader may lead on after it has lost entries that others have copied, so that
// it writes others in their place.
func EqualLogs(lossy bool) Rule {
	return Rule{
		Number: numberEqual, Name: "equal positions of one epoch have equal logs before them",
		on: []histories.NodeEventKind{histories.NodeAppended},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			g := n.group
			for _, o := range g.nodes {
				if o == n {
					continue
				}
				x := o.at(e.End)
				if x == nil || x.Epoch != e.Epoch || x.Chain == e.Chain {
					continue
				}
				if g.torn[e.Epoch] && (lossy || s.struck(g.names(), 0, e.Time, histories.HarmBits)) {
					continue
				}
				return fmt.Sprintf("%s has another entry of epoch %d at position %d than %s", n.name, e.Epoch, e.From, o.name)
			}
			return ""
		},
	}
}

// Committed is the rule that what a leader commits has its copies, and never becomes less.
func Committed(want Copies) Rule {
	return Rule{
		Number: numberCopies, Name: "what is committed has its copies",
		on: []histories.NodeEventKind{histories.NodeCommitted},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			x := n.at(e.End)
			switch {
			case n.advanced < 0:
				return fmt.Sprintf("%s committed position %d in epoch %d, after position %d", n.name, e.End, e.Epoch, e.End-n.advanced)
			case x == nil:
				return fmt.Sprintf("%s committed position %d in epoch %d, and its log has no entry that ends there", n.name, e.End, e.Epoch)
			case x.Epoch != e.Epoch:
				return fmt.Sprintf("%s committed position %d in epoch %d, below its first own entry", n.name, e.End, e.Epoch)
			}
			copies := want
			if e.Alone {
				if !want.Alone || !n.late {
					return fmt.Sprintf("%s committed position %d in epoch %d with its own copy alone, and had not given up waiting for others", n.name, e.End, e.Epoch)
				}
				copies.Nodes = 1
			}
			if why := copies.lacks(n, x, e.Epoch); why != "" {
				return fmt.Sprintf("%s committed position %d in epoch %d, %s", n.name, e.End, e.Epoch, why)
			}
			return ""
		},
	}
}

// lacks says which copies an entry of the leader's log is missing, "" for none.
func (want Copies) lacks(leader *node, x *entry, epoch int64) string {
	if (want.Durable || want.Leader) && leader.durable < x.End {
		return fmt.Sprintf("and its disk had everything before position %d only", leader.durable)
	}
	var have []string
	if among(want.Of, leader) {
		have = append(have, leader.name)
	}
	for _, o := range leader.group.nodes {
		if o != leader && len(have) < want.Nodes && among(want.Of, o) && o.held(epoch, x, want.Durable) {
			have = append(have, o.name)
		}
	}
	if len(have) >= want.Nodes {
		return ""
	}
	how := "had"
	if want.Durable {
		how = "had flushed"
	}
	if epoch != anyEpoch {
		how += " in that epoch"
	}
	of := ""
	if want.Of != nil {
		of = " of " + strings.Join(want.Of, ", ")
	}
	return fmt.Sprintf("which only %s %s; %d copies%s are wanted", cmp.Or(strings.Join(have, " and "), "nobody"), how, want.Nodes, of)
}

// among reports whether a node is one of those that count; nil: all do.
func among(nodes []string, n *node) bool { return nodes == nil || slices.Contains(nodes, n.name) }

// Failed is the rule that a node whose disk has refused a write or a sync writes nothing more.
func Failed() Rule {
	return Rule{
		Number: numberFailed, Name: "nothing is written after the disk has failed",
		on: []histories.NodeEventKind{histories.NodeAppended},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			if !e.Late {
				return ""
			}
			return fmt.Sprintf("%s wrote an entry at position %d after its disk had refused a write or a sync", n.name, e.From)
		},
	}
}

// Visible is the rule that consumers are given nothing that is not committed.
func Visible() Rule {
	return Rule{
		Number: numberVisible, Name: "consumers see what is committed",
		on: []histories.NodeEventKind{histories.NodeServed},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			return n.uncommitted(e, "gave a consumer")
		},
	}
}

// VisibleFlushed is the rule that consumers are given nothing that the node could lose with its
// power, though it need not be committed.
func VisibleFlushed() Rule {
	return Rule{
		Number: numberVisible, Name: "consumers see what is flushed",
		on: []histories.NodeEventKind{histories.NodeServed},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			why := n.uncommitted(e, "gave a consumer")
			for _, x := range n.group.batchesAt(e) {
				if x.End <= n.durable && has(n.log, x) {
					return ""
				}
			}
			return why
		},
	}
}

// Acknowledged is the rule that producers, and those who make topics, are told only of what is
// committed. An answer also tells truly whether the leader did without its followers.
func Acknowledged() Rule {
	return Rule{
		Number: numberAck, Name: "what is acknowledged is committed",
		on: []histories.NodeEventKind{histories.NodeAcknowledged},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			if e.End > 0 {
				switch x := n.at(e.End); {
				case x == nil:
				case !x.committed:
					return fmt.Sprintf("%s acknowledged that a topic was made or deleted, at position %d, which was not committed", n.name, x.From)
				case n.late && !slices.ContainsFunc(n.group.nodes, func(o *node) bool { return o != n && o.everHad(x) }):
					return fmt.Sprintf("%s acknowledged that a topic was made or deleted, at position %d, with its own copy alone; no such answer can say that", n.name, x.From)
				}
				return ""
			}
			if e.Alone && !n.hadAlone(e) {
				return fmt.Sprintf("%s said that it acknowledged the batch at offset %d of partition %d with its own copy alone, and had not given up waiting for others", n.name, e.Offset, e.Part)
			}
			if !e.Alone && n.onlyCopy(e) {
				return fmt.Sprintf("%s acknowledged the batch at offset %d of partition %d with its own copy alone, and did not say so", n.name, e.Offset, e.Part)
			}
			return n.uncommitted(e, "acknowledged")
		},
	}
}

// hadAlone reports whether a leader may have committed a batch with its own copy alone: it did
// without its followers at some time since the batch was written.
func (n *node) hadAlone(e *histories.NodeEvent) bool {
	return n.late || e.Topic == 0 || slices.ContainsFunc(n.group.batchesAt(e), func(x *entry) bool { return x.Time <= n.lately })
}

// onlyCopy reports whether a leader has committed a batch without its followers, and none of them
// has had it since.
func (n *node) onlyCopy(e *histories.NodeEvent) bool {
	return (n.late || n.lately > 0) && slices.ContainsFunc(n.group.batchesAt(e), func(x *entry) bool {
		return x.committed && !x.copied && has(n.log, x) && !slices.ContainsFunc(n.group.nodes, func(o *node) bool { return o != n && o.everHad(x) })
	})
}

// uncommitted returns what is wrong with telling a client of a batch, "" for nothing.
func (n *node) uncommitted(e *histories.NodeEvent, did string) string {
	if e.Topic == 0 {
		return "" // the topic was deleted meanwhile
	}
	known := n.group.batchesAt(e)
	if own := slices.IndexFunc(known, func(x *entry) bool { return has(n.log, x) }); own >= 0 {
		known = known[own : own+1] // another log may have committed another batch there
	}
	if slices.ContainsFunc(known, func(x *entry) bool { return x.committed }) {
		return ""
	}
	what := fmt.Sprintf("%s %s the batch at offset %d of partition %d", n.name, did, e.Offset, e.Part)
	if len(known) == 0 {
		return what + ", which no log has"
	}
	return fmt.Sprintf("%s, at position %d, which was not committed", what, known[len(known)-1].From)
}
