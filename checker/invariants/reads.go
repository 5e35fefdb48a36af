package invariants

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// read is a question of a consumer that a node has answered, or a batch that it has refused for a
// gap in the sequence numbers. Both answers say what the log lacks.
type read struct {
	gap   bool
	node  string
	index int64 // of the answer in the history
	asked int64 // ns
	told  int64 // ns
	// When it was asked:
	members *entry // of the node's log, which named the members of the group
	epoch   int64  // the highest one that a majority of them had recorded
}

// reads are the reads of a history, in the order of their answers.
type reads struct {
	all   []read
	asked []*read // in the order of the questions; those that are still to come
	told  int     // how many were answered
}

// readsOf collects the gaps, and perhaps what consumers asked. Scans ask a replica, and want to
// know what it has. A send in doubt may name the node of an earlier attempt.
func readsOf(run *recorded.Run, consumers bool) *reads {
	r := &reads{}
	for asked, done := range run.Walk() {
		if done == nil {
			continue
		}
		gap := done.Type == histories.Fail && done.F == histories.Send && strings.Contains(done.Err, "OUT_OF_ORDER_SEQUENCE_NUMBER")
		if gap || consumers && done.Type == histories.OK && (done.F == histories.Poll || done.F == histories.Final || done.F == histories.List) {
			r.all = append(r.all, read{gap: gap, node: done.Node, index: done.Index, asked: asked.Time, told: done.Time})
		}
	}
	for i := range r.all {
		r.asked = append(r.asked, &r.all[i])
	}
	slices.SortStableFunc(r.asked, func(a, b *read) int { return cmp.Compare(a.asked, b.asked) })
	return r
}

// until goes through the reads that were answered before a time, and notes what the nodes had
// recorded when those that were asked before it were. s is as of the last event before that.
func (r *reads) until(s *state, time int64) iter.Seq[*read] {
	return func(yield func(*read) bool) {
		if r == nil {
			return
		}
		for ; len(r.asked) > 0 && r.asked[0].asked < time; r.asked = r.asked[1:] {
			q := r.asked[0]
			if n := s.nodes[q.node]; n != nil && n.group != nil {
				q.members = last(n.log).electorate()
				q.epoch = n.group.agreed(q.members)
			}
		}
		for ; r.told < len(r.all) && r.all[r.told].told < time; r.told++ {
			if !yield(&r.all[r.told]) {
				return
			}
		}
	}
}

// agreed returns the highest epoch in or after which a majority of the members has acted. 0:
// it is not known who they are.
func (g *group) agreed(members *entry) int64 {
	if members == nil {
		return 0
	}
	var epochs []int64
	for _, n := range g.nodes {
		if slices.Contains(members.voters, n.name) {
			epochs = append(epochs, n.acts())
		}
	}
	least := majority(members.voters)
	if len(epochs) < least {
		return 0
	}
	slices.SortFunc(epochs, func(a, b int64) int { return cmp.Compare(b, a) })
	return epochs[least-1]
}

// acts returns the latest epoch in which a node has voted or appended. A later one may be durable
// before the node knows that: another sync of the directory can overtake its own.
func (n *node) acts() int64 {
	epoch := n.voted
	if x := last(n.log); x != nil {
		epoch = max(epoch, x.Epoch)
	}
	return min(epoch, n.epoch)
}

// Asks is the rule that a leader answers consumers only when it knows that it still leads: a
// majority of the members has told it so since the question came, or less than lease before it. So
// it does not answer when nobody could tell it, nor when a majority had acted in a later epoch. The
// same holds for what Gaps judges.
func Asks(lease time.Duration) Rule {
	return Rule{
		Number: numberAsks, Name: "a leader that answers consumers knows that it still leads",
		answered: func(s *state, n *node, r *read) string {
			if r.members == nil || last(n.log).electorate() != r.members {
				return "" // the members changed meanwhile
			}
			if led := n.highest(); led < r.epoch {
				return fmt.Sprintf("%s answered, which last led epoch %d; a majority had recorded epoch %d before the question came at %s", n.name, led, r.epoch, histories.Seconds(r.asked))
			}
			reached := 0
			for _, m := range r.members.voters {
				if m == n.name || !s.apart(n.name, m, r.asked-int64(lease), r.told) {
					reached++
				}
			}
			if least := majority(r.members.voters); reached < least {
				return fmt.Sprintf("%s answered a question that came at %s, and could reach %d of %d members; %d are wanted", n.name, histories.Seconds(r.asked), reached, len(r.members.voters), least)
			}
			return ""
		},
	}
}

// Gaps is the rule that a leader tells a producer of a gap only when so many others of its group
// have confirmed since that it still leads. The next leader may have the missing batches. Their
// producer would give them new numbers, and they would be stored twice.
func Gaps(others int) Rule {
	return Rule{
		Number: numberGaps, Name: "a leader that tells a producer of a gap knows that it still leads",
		answered: func(s *state, n *node, r *read) string {
			reached := 0
			for _, o := range n.group.nodes {
				if o != n && !s.apart(n.name, o.name, r.asked, r.told) {
					reached++
				}
			}
			if !r.gap || reached >= others {
				return ""
			}
			return fmt.Sprintf("%s refused a batch of %s as out of order, and could reach %d other nodes; %d are wanted", n.name, histories.Seconds(r.asked), reached, others)
		},
	}
}

// highest is the latest epoch that the node has led.
func (n *node) highest() (epoch int64) {
	for e := range n.led {
		epoch = max(epoch, e)
	}
	return epoch
}

// apart reports whether strikes kept two nodes from each other for all of a time.
func (s *state) apart(a, b string, from, to int64) bool {
	return slices.ContainsFunc(s.strikes, func(k histories.Strike) bool { return k.Parts(a, b, from, to) })
}
