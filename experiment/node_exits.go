package experiment

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// exitWarnings names the nodes that exited by themselves. An exit on a failing disk is no anomaly, so nothing
// else would mention it.
func exitWarnings(notes []histories.Noted) (warnings []string) {
	var first []*histories.Noted
	count := make(map[string]int)
	for i := range notes {
		if n := &notes[i]; n.Note == histories.NoteExit && n.Exit != nil {
			if count[n.Node()]++; count[n.Node()] == 1 {
				first = append(first, n)
			}
		}
	}
	for _, n := range first {
		warnings = append(warnings, fmt.Sprintf("%s had %s that assay did not cause, the first at %s with status %d",
			n.Node(), text.Count(count[n.Node()], "exit"), histories.Seconds(n.Time), n.Exit.Status))
	}
	return warnings
}

// confinementWarnings reports a denied write. A server need not print one in known words, so in linux, it is
// also a possible cause of an exit among the anomalies, unless SIGKILL or a disk fault explains it.
func confinementWarnings(events *histories.Events, anomalies []*checker.Anomaly, env string) []string {
	if denied := events.DeniedWrite(); denied != nil {
		return []string{judge.DescribeDeniedWrite(denied)}
	}
	const killed = 128 + 9
	isUnexplainedExit := func(n histories.Noted) bool {
		reportsIt := func(a *checker.Anomaly) bool { return slices.Contains(a.Witnesses, n.Index) }
		return n.Exit != nil && n.Cause == "" && n.Exit.Status != killed && slices.ContainsFunc(anomalies, reportsIt)
	}
	if env == EnvLinux && slices.ContainsFunc(events.Notes, isUnexplainedExit) {
		return []string{"a node may have exited because the host's files are read-only for it: if so, " + judge.WritableHint}
	}
	return nil
}
