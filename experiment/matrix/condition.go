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

// Condition is a bound on a figure of a run, such as `longest gap < 5s`. The condition
// `acknowledged = 0 during partition after 4s` counts only while the fault lasts, without its first
// 4 seconds.
//
// These figures count sends: acknowledged, weak, refused, unanswered. With `by affected nodes`, as in
// `acknowledged by affected nodes = 0 during partition`, they count only what was sent to a node that
// the fault had struck. These are times: longest gap
// (without an acknowledged send), longest partition gap (the same for one partition), and longest
// read gap (without an answered poll). truncations detected counts polls whose reader was told that the
// log does not have any more what it had read last. leader changes is the highest count of any
// partition. Every other name is a figure of a checker, such as weak_lost.
type Condition struct {
	Fault  string        // as on the command line, or its name alone; "": the whole run
	After  time.Duration // what is left out at the beginning of each such fault
	Figure string
	Struck bool    // only sends to the nodes that the fault struck
	Op     string  // <, <=, =, >= or >
	Value  float64 // of times in ms
	text   string
}

var conditions = regexp.MustCompile(`^([a-z_ ]+?) (<=|>=|<|>|=) (\S+)(?: during (\S+)(?: after (\S+))?)?$`)

// figures of sends, by what became of them.
var sendFigures = map[string]histories.Type{
	"acknowledged": histories.OK, "weak": histories.Weak, "refused": histories.Fail, "unanswered": histories.Info,
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (c *Condition) UnmarshalText(text []byte) error {
	m := conditions.FindStringSubmatch(string(text))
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
	if _, ok := sendFigures[c.Figure]; (c.Fault != "" || c.Struck) && !ok {
		return fmt.Errorf("condition %q: only sends are counted during a fault (want acknowledged, weak, refused or unanswered)", text)
	}
	if c.Struck && c.Fault == "" {
		return fmt.Errorf("condition %q names no fault that affects nodes (add \"during partition\", for example)", text)
	}
	return nil
}

// String is the condition as it is written in the file.
func (c *Condition) String() string { return c.text }

// holds compares the figure of a run. The text says what it is. A run without the figure shows
// nothing.
func (c *Condition) holds(r *experiment.Result) (series.Outcome, string) {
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
	if t, ok := sendFigures[c.Figure]; ok {
		return c.sends(r, t)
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
func leaderChanges(r *experiment.Result) (most float64, known bool) {
	leaders, changes := make(map[int32]string), make(map[int32]float64)
	for op := range r.Recorded().Ops() {
		if op.F != histories.Send || op.Type != histories.OK || op.Node == "" {
			continue
		}
		if last, ok := leaders[op.Part]; ok && last != op.Node {
			changes[op.Part]++
		}
		leaders[op.Part], most = op.Node, max(most, changes[op.Part])
	}
	return most, len(leaders) > 0
}

// sends counts the sends of the load that ended in a way. With a fault, it counts those that began
// and were answered while the fault was on. false: none began, so that no count of them says
// anything.
func (c *Condition) sends(r *experiment.Result, t histories.Type) (float64, bool) {
	run := r.Recorded()
	n, all := 0, 0
	for inv, done := range run.Walk() {
		if inv.F != histories.Send || inv.Index >= run.LoadOver {
			continue
		}
		is, answered, node := histories.Info, inv.Time, inv.Node
		if done != nil {
			is, node = done.Type, done.Node
		}
		if is != histories.Info {
			answered = done.Time
		}
		if !c.within(run.Events.Strikes, node, inv.Time, inv.Time) {
			continue
		}
		all++
		if is == t && c.within(run.Events.Strikes, node, inv.Time, answered) {
			n++
		}
	}
	return float64(n), all > 0
}

// healing is how long before the end of a fault nodes may be back already: they are started one by
// one.
const healing = int64(time.Second)

// within reports whether the fault was on for the whole of a time, and struck the node if only such
// nodes count.
func (c *Condition) within(strikes []histories.Strike, node string, from, to int64) bool {
	if c.Fault == "" {
		return true
	}
	for i := range strikes {
		s := &strikes[i]
		on, off := s.From, s.To
		if s.Apart != nil { // the nodes' links were cut for a shorter time
			on, off = s.Apart.From, s.Apart.To
		}
		if c.Struck && !slices.Contains(s.Nodes, node) {
			continue
		}
		if (s.Fault == c.Fault || s.Name == c.Fault) && s.Felt() && from >= on+int64(c.After) && to <= off-healing {
			return true
		}
	}
	return false
}
