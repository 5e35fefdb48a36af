package matrix

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// Condition is a bound on a metric of a run, such as `longest gap < 5s`. The condition
// `acknowledged = 0 during partition after 4s` counts only while that fault is active, excluding
// its first 4 seconds.
//
// The metrics are:
//
//   - acknowledged, weak, refused, unanswered: the number of sends with that outcome. With `by
//     affected nodes`, as in `acknowledged by affected nodes = 0 during partition`, only sends to a
//     node affected by the fault count.
//   - longest gap: the longest time without an acknowledged send.
//   - longest partition gap: the longest time without an acknowledged send in any one partition.
//   - longest read gap: the longest time without a successful poll.
//   - truncations detected: the number of polls that failed because the consumer's last record had
//     been truncated.
//   - leader changes: the highest number of leader changes in any partition.
//
// Any other name refers to a checker's metric, such as weak_lost.
type Condition struct {
	Fault string        // a fault as on the command line, or only its name; empty for the whole run
	After time.Duration // time to ignore at the start of each injection
	// Figure is the name of the metric.
	Figure string
	Struck bool    // count only sends to the affected nodes
	Op     string  // <, <=, =, >= or >
	Value  float64 // in ms for durations
	text   string
}

var conditionPattern = regexp.MustCompile(`^([a-z_ ]+?) (<=|>=|<|>|=) (\S+)(?: during (\S+)(?: after (\S+))?)?$`)

// sendMetrics maps each metric that counts sends to the outcome that it counts.
var sendMetrics = map[string]histories.Type{
	"acknowledged": histories.OK, "weak": histories.Weak, "refused": histories.Fail, "unanswered": histories.Info,
}

// UnmarshalText parses a condition in the syntax that Condition describes.
func (c *Condition) UnmarshalText(text []byte) error {
	m := conditionPattern.FindStringSubmatch(string(text))
	if m == nil {
		return fmt.Errorf("condition %q (want a metric, a comparison and a number, such as \"longest gap < 5s\")", text)
	}
	*c = Condition{Figure: m[1], Op: m[2], Fault: m[4], text: string(text)}
	var err error
	if m[5] != "" {
		if c.After, err = time.ParseDuration(m[5]); err != nil {
			return fmt.Errorf("condition %q: %w", text, err)
		}
	}
	if c.Value, err = strconv.ParseFloat(m[3], 64); err != nil {
		var d time.Duration
		if d, err = time.ParseDuration(m[3]); err != nil {
			return fmt.Errorf("condition %q: %q is neither a number nor a duration", text, m[3])
		}
		c.Value = float64(d.Milliseconds())
	}
	c.Figure, c.Struck = strings.CutSuffix(c.Figure, " by affected nodes")
	if _, ok := sendMetrics[c.Figure]; (c.Fault != "" || c.Struck) && !ok {
		return fmt.Errorf("condition %q: only sends are counted during a fault (want acknowledged, weak, refused or unanswered)", text)
	}
	if c.Struck && c.Fault == "" {
		return fmt.Errorf("condition %q names no fault that affects nodes (add \"during partition\", for example)", text)
	}
	return nil
}

// String returns the condition as it is written in matrix.yaml.
func (c *Condition) String() string { return c.text }

// evaluate checks the condition against a run, and explains any outcome other than Pass. A run that
// lacks the metric is inconclusive.
func (c *Condition) evaluate(r *experiment.Result) (series.Outcome, string) {
	got, ok := c.measure(r)
	if !ok {
		return series.Inconclusive, fmt.Sprintf("%s: the run has no such metric", c.text)
	}
	order := cmp.Compare(got, c.Value)
	holds := map[string]bool{"<": order < 0, "<=": order <= 0, "=": order == 0, ">=": order >= 0, ">": order > 0}[c.Op]
	value := strconv.FormatFloat(got, 'f', -1, 64)
	if strings.HasSuffix(c.Figure, "gap") {
		value = (time.Duration(got) * time.Millisecond).String()
	}
	if !holds {
		return series.Fail, fmt.Sprintf("expected %s, got %s", c.text, value)
	}
	return series.Pass, ""
}

func (c *Condition) measure(r *experiment.Result) (float64, bool) {
	if t, ok := sendMetrics[c.Figure]; ok {
		return c.countSends(r, t)
	}
	gap := func(f string) (float64, bool) {
		i := slices.IndexFunc(r.Stats.Functions, func(s report.FunctionStats) bool { return s.F == f })
		if i < 0 {
			return 0, false
		}
		return float64(r.Stats.Functions[i].Gap.Length().Milliseconds()), true
	}
	switch c.Figure {
	case "longest gap":
		return gap(histories.Send)
	case "longest read gap":
		return gap(histories.Poll)
	case "longest partition gap":
		var longest time.Duration
		for _, p := range r.Stats.Parts {
			longest = max(longest, p.Gap.Length())
		}
		return float64(longest.Milliseconds()), len(r.Stats.Parts) > 0
	case "leader changes":
		return leaderChanges(r)
	case "truncations detected":
		n := 0
		for _, op := range r.Recorded().Walk() {
			if op != nil && op.F == histories.Poll && op.Type == histories.Fail && op.ErrorCode() == histories.CodeLogTruncated {
				n++
			}
		}
		return float64(n), true
	}
	for i := range r.Checkers {
		if v, ok := r.Checkers[i].Figures[c.Figure]; ok {
			return v, true
		}
	}
	return 0, false
}

// leaderChanges returns how often the node that acknowledges sends changed, in the partition where
// it changed most often.
func leaderChanges(r *experiment.Result) (maxChanges float64, known bool) {
	leaders, changes := make(map[int32]string), make(map[int32]float64)
	for op := range r.Recorded().WalkOps() {
		if op.F != histories.Send || op.Type != histories.OK || op.Node == "" {
			continue
		}
		if last, ok := leaders[op.Part]; ok && last != op.Node {
			changes[op.Part]++
		}
		leaders[op.Part], maxChanges = op.Node, max(maxChanges, changes[op.Part])
	}
	return maxChanges, len(leaders) > 0
}

// countSends counts the workload's sends with outcome t. If the condition names a fault, it counts
// only sends that began and completed while the fault was active. It returns false if no send began
// in that period, because the count is then meaningless.
func (c *Condition) countSends(r *experiment.Result, t histories.Type) (float64, bool) {
	run := r.Recorded()
	n, invoked := 0, 0
	for inv, done := range run.Walk() {
		if inv.F != histories.Send || inv.Index >= run.LoadOver {
			continue
		}
		outcome, completedAt, node := histories.Info, inv.Time, inv.Node
		if done != nil {
			outcome, node = done.Type, done.Node
		}
		if outcome != histories.Info {
			completedAt = done.Time
		}
		if !c.duringFault(run.Events.Strikes, node, inv.Time, inv.Time) {
			continue
		}
		invoked++
		if outcome == t && c.duringFault(run.Events.Strikes, node, inv.Time, completedAt) {
			n++
		}
	}
	return float64(n), invoked > 0
}

// healMargin is how long before a fault's recorded end some nodes may already be back, because they
// are restarted one at a time.
const healMargin = int64(time.Second)

// duringFault reports whether the condition's fault was active throughout the given interval. If
// Struck is set, the fault must also have affected node.
func (c *Condition) duringFault(injections []histories.Strike, node string, from, to int64) bool {
	if c.Fault == "" {
		return true
	}
	for i := range injections {
		s := &injections[i]
		start, end := s.From, s.To
		if s.Apart != nil { // the nodes were isolated for only part of the injection
			start, end = s.Apart.From, s.Apart.To
		}
		if c.Struck && !slices.Contains(s.Nodes, node) {
			continue
		}
		if (s.Fault == c.Fault || s.Name == c.Fault) && s.Felt() && from >= start+int64(c.After) && to <= end-healMargin {
			return true
		}
	}
	return false
}
