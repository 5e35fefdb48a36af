package invariants

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// maxListed is the number of violations that are listed for each check. All are counted. Every wrong
// response is listed, because the judge decides for each whether another anomaly accounts for it.
const maxListed = 50

// tally has the outcomes of all rules.
type tally []*ruleTally

// ruleTally has the outcomes of one rule.
type ruleTally struct {
	*Rule
	checked, violated int
	exempted          map[string]int
	missing           Evidence
	violations        *[]violation // shared by all rules, in order of discovery
}

type violation struct {
	rule      *Rule
	event     event
	detail    string
	witnesses []int64
}

func newTally(rules []Rule) (t tally) {
	violations := new([]violation)
	for i := range rules {
		t = append(t, &ruleTally{Rule: &rules[i], exempted: make(map[string]int), violations: violations})
	}
	return t
}

// hasEvidence reports whether a replication group's nodes logged the events that the rule needs. If
// not, it records which kinds are missing.
func (r *ruleTally) hasEvidence(g *group) bool {
	if !g.partial {
		return true
	}
	r.missing = r.Needs & needsEventLogs
	return r.missing == 0
}

func (r *ruleTally) record(o outcome, e *event, witnesses ...int64) {
	switch o.status {
	case statusSkipped:
	case statusHolds:
		r.checked++
	case statusExempt:
		r.exempted[o.text]++
	case statusViolated:
		r.checked++
		r.violated++
		if r.violated <= maxListed || r.checkResponse != nil {
			*r.violations = append(*r.violations, violation{r.Rule, *e, o.text, append([]int64{}, witnesses...)})
		}
	}
}

// decidesLosses reports whether the leader-completeness rule was fully checked, so that every lost
// entry was either allowed or reported as a violation.
func (t tally) decidesLosses() bool {
	return slices.ContainsFunc(t, func(r *ruleTally) bool { return r.Name == leaderCompleteness && r.missing == 0 })
}

// result is inconclusive if unchecked, which says why some responses were not checked, is not nil.
func (t tally) result(run *recorded.Run, unchecked error) checker.Result {
	var set finding.Set
	if unchecked != nil {
		set.AddInconclusive(unchecked.Error())
	}
	var missing Evidence
	var violations []violation
	total := 0
	for _, r := range t {
		missing, violations = missing|r.missing, *r.violations
		total += r.violated
	}
	if missing != 0 {
		set.AddInconclusive("some rules were not checked, because a replica has no record of its " + missing.String())
	}
	findWitnesses(run, violations)
	slices.SortStableFunc(violations, func(a, b violation) int { return cmp.Compare(a.event.Time, b.event.Time) })
	for i := range violations {
		set.Add(violations[i].anomaly())
	}
	if total > len(violations) { // they are all forbidden, so a few examples are enough
		set.SetMetric(string(checker.Invariant), float64(total))
	}
	result := set.Result()
	result.Rules = t.counts()
	return result
}

// realTimeResult is like result, and names the evidence that each unchecked rule lacks. A rule
// counts as checked if any of its checks ran. Unchecked rules do not make the result inconclusive.
func (t tally) realTimeResult(run *recorded.Run) checker.Result {
	missing := make(map[string]string)
	for _, r := range t {
		if evidence, seen := missing[r.Name]; !seen || evidence != "" {
			missing[r.Name] = r.missingInRealTime()
		}
	}
	result := t.result(run, nil)
	for i := range result.Rules {
		result.Rules[i].Missing = missing[result.Rules[i].Rule]
	}
	return result
}

// counts returns one count for each definition, in order of number.
func (t tally) counts() []checker.RuleCount {
	byName := make(map[string]checker.RuleCount)
	for _, r := range t {
		c := byName[r.Name]
		c.Rule, c.Number = r.Name, r.Number
		c.Checked += r.checked
		c.Violated += r.violated
		c.Missing = cmp.Or(c.Missing, r.missing.String())
		for _, x := range r.Exemptions {
			if c.Exempted == nil {
				c.Exempted = make(map[string]int)
			}
			c.Exempted[x.Name] += r.exempted[x.Name]
		}
		byName[r.Name] = c
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b checker.RuleCount) int { return a.Number - b.Number })
}

func (v *violation) anomaly() checker.Anomaly {
	r, e := v.rule, &v.event
	var line []byte
	if e.Kind != 0 {
		line = histories.AppendNodeEvent(nil, e)
	}
	return checker.Anomaly{
		Class: checker.Invariant, Part: -1, Witnesses: v.witnesses,
		Rule: r.Name, At: e.Time, Node: e.Node, Statement: r.Statement, Detail: v.detail, Event: string(line),
		Explanation: fmt.Sprintf("rule %d, %s: at %s %s", r.Number, r.Name, histories.Seconds(e.Time), v.detail),
	}
}

// findWitnesses links each violation that is about a response to the operation that received it.
func findWitnesses(run *recorded.Run, violations []violation) {
	if len(violations) == 0 {
		return
	}
	for _, op := range run.Walk() {
		if op == nil || op.Type != histories.OK {
			continue
		}
		for i := range violations {
			if v := &violations[i]; len(v.witnesses) == 0 && received(op, &v.event) {
				v.witnesses = []int64{op.Index}
			}
		}
	}
}

// received reports whether an operation may be the client's side of the response in an event.
func received(op *histories.Op, e *event) bool {
	if op.Time < e.Time || !strings.EqualFold(op.Node, e.Node) {
		return false
	}
	atOffset := func(m histories.Message) bool { return m.Offset == e.Offset }
	switch op.F {
	case histories.Send:
		sameOffset := op.Offset == e.Offset || len(op.Msgs) > 0 && atOffset(op.Msgs[0])
		return e.Kind == histories.NodeAcknowledged && e.Topic != 0 && sameOffset
	case histories.Poll, histories.Final:
		return e.Kind == histories.NodeServed && slices.ContainsFunc(op.Msgs, atOffset)
	}
	return false
}
