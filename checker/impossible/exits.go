package impossible

import (
	"fmt"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/internal/finding"
)

// exitStatement states the rule noPanic for a node that exited in another way.
const exitStatement = "no node exits while its disk is healthy"

// Deliberate is the Kind of an exit that a node chose when a fault may have isolated or deposed it.
const Deliberate checker.Kind = "deliberate"

// checkExits reports each exit that neither the node's disk nor the target's design explains.
func (cs *checkState) checkExits(neverPanics bool) {
	for _, e := range exits.Of(cs.run) {
		panicked := e.Exit.Panic != ""
		switch forbidsPanic := panicked && neverPanics; {
		case !forbidsPanic && e.IsExplainedByDisk(), e.IsDeclared():
		case panicked:
			cs.report(violation{noPanic, -1, e.Node(), e.Time}, []int64{e.Index}, "%s crashed with: %s", e.Node(), e.Exit.Panic)
		default:
			cs.findings.Add(exitAnomaly(e))
		}
	}
}

// exitAnomaly describes an exit. Hunts group anomalies by their Detail, so it has only the line with the
// reason: the earlier ones vary between runs, and those of a shutdown follow every reason.
func exitAnomaly(e exits.Exit) checker.Anomaly {
	event := "exited"
	if e.Exit.Stopping {
		event = "crashed during its shutdown"
	} else if e.IsFailedStart() {
		event = "failed to start"
	}
	lines, logged := e.LinesUntilReason(), ", and last logged: "
	if len(lines) < len(e.Exit.LastLines) {
		logged = " after it logged: "
	}
	detail := fmt.Sprintf("%s %s (%s)", e.Node(), event, e.Status())
	if len(lines) > 0 {
		detail += logged + lines[len(lines)-1]
	}
	a := finding.Violation(checker.Anomaly{
		Part: -1, Node: e.Node(), At: e.Time, Witnesses: []int64{e.Index},
		Rule: noPanic.id, Statement: exitStatement, Detail: detail,
	})
	if len(e.Situations()) > 0 {
		a.Kind = Deliberate
	}
	if name := e.SignalName(); name != "" {
		a.Explanation += fmt.Sprintf(" (%s is %s)", e.Status(), name)
	}
	if len(lines) > 1 {
		a.Explanation += " (after: " + strings.Join(lines[:len(lines)-1], " | ") + ")"
	}
	return a
}
