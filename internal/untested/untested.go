// Package untested describes the promises that a run did not test, for reports and for `go test`.
package untested

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/text"
)

// Lines returns a line for each suggested change, with the promises that it would test. format is Flags
// or Fields.
func Lines(all []judge.Untested, format func(judge.SpecChange) string) (lines []string) {
	var changes []judge.SpecChange
	promises := make(map[judge.SpecChange][]string)
	for _, u := range all {
		if !slices.Contains(changes, u.Change) {
			changes = append(changes, u.Change)
		}
		promises[u.Change] = append(promises[u.Change], describe(u.Promise))
	}
	for _, change := range changes {
		line := "not tested: " + text.And(promises[change])
		if try := format(change); try != "" {
			line += " (try " + try + ")"
		}
		lines = append(lines, line)
	}
	return lines
}

func describe(p judge.Promise) string {
	phrases := map[judge.Promise]string{
		judge.PromiseWrite:      "writing before the acknowledgement",
		judge.PromiseCrash:      "surviving a crash",
		judge.PromiseFreshReads: "fresh reads",
	}
	return cmp.Or(phrases[p], string(p))
}

// Flags returns a change as flags of `assay run`.
func Flags(c judge.SpecChange) string {
	return strings.Join(slices.Concat(
		ifSet("--env %s", c.Env),
		ifSet("--set disk=%s", c.Disk),
		ifSet("--nemesis %s", c.Nemesis),
		ifSet("--plan %s", c.Scenario),
		ifSet("--time %ds", c.Seconds),
	), " ")
}

// Fields returns a change as fields of an experiment.Spec.
func Fields(c judge.SpecChange) string {
	return strings.Join(slices.Concat(
		ifSet("Env: %q", c.Env),
		ifSet(`Options: map[string]string{"disk": %q}`, c.Disk),
		ifSet("Nemesis: []string{%q}", c.Nemesis),
		ifSet("Plan: experiment.PlanFile{Scenario: %q}", c.Scenario),
		ifSet("Time: %d * time.Second", c.Seconds),
	), ", ")
}

func ifSet[T comparable](format string, value T) []string {
	var zero T
	if value == zero {
		return nil
	}
	return []string{fmt.Sprintf(format, value)}
}
