// This file describes invariant violations.

package cause

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/judge"
)

// violationTime returns when an invariant was violated, in ns. If the checker did not say, it is the
// time of the last witness.
func (an *analyzer) violationTime(a *checker.Anomaly) int64 {
	// The explanation has whole milliseconds, and the cause must show the same time.
	return cmp.Or(int64(time.Duration(a.At).Round(time.Millisecond)), an.witnessSpan(a).until)
}

func firstViolation(violations []*diagnosis) *diagnosis {
	return slices.MinFunc(violations, func(a, b *diagnosis) int { return cmp.Compare(a.at, b.at) })
}

// mentionFirstViolation returns the end of a sentence that is mainly about another anomaly.
func mentionFirstViolation(violations []*diagnosis) string {
	first := firstViolation(violations)
	return wording.FirstViolation(first.Anomaly, first.at)
}

// violationCause presents n violations by the first one.
func (an *analyzer) violationCause(first *diagnosis, n int64, located bool) judge.Cause {
	ex := an.witnessExplanation(first.Anomaly)
	ex.addNodes(an.mentionedNodes(cmp.Or(first.Detail, first.Explanation))...)
	slices.Sort(ex.nodes)
	ex.name, ex.at, ex.until = BrokenRule, first.at, first.at
	shown, stop := *first.Anomaly, an.stops.Among(first.Witnesses)
	if stop != nil { // hunts group by Detail, so it has the very last line, which may not give the reason
		shown.Detail = wording.Stop(stop)
	}
	c := ex.causeAbout(first.Anomaly, n, wording.Violations(n, &shown, first.at)+wording.DamagedFiles(stop))
	if located {
		an.locate(&c, first.Anomaly)
	}
	return c
}

// mentionedNodes returns the cluster's nodes whose names occur in a checker's text, so that the report's
// diagram has a row for each. It does not depend on the wording.
func (an *analyzer) mentionedNodes(s string) (nodes []string) {
	phrase := strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(" ,;:'", r) })
	for _, members := range an.groups {
		for _, node := range members {
			if slices.Contains(phrase, node) {
				nodes = append(nodes, node)
			}
		}
	}
	return nodes
}
