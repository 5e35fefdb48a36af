// Follows which promises of each mode's guarantee the hunt has tested. It cannot pass with an untested one.

package hunt

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
)

// UntestedPromise is a promise of a mode's guarantee that no run of a workload has tested, and that was not waived.
type UntestedPromise struct {
	Mode     string        `json:"mode"`
	Workload string        `json:"workload"`
	Promise  judge.Promise `json:"promise"`
	Why      string        `json:"why"`

	attack experiment.PromiseAttack
}

// addPromises adds those of a configuration that gets the episodes of the standard test.
func (r *Result) addPromises(c *Configuration) error {
	parts, _ := c.listSpec.UntestedParts() // Promises reports the error
	r.List.UntestedParts = slices.Compact(slices.Sorted(slices.Values(append(r.List.UntestedParts, parts...))))
	attacks, err := c.listSpec.Promises()
	for _, a := range attacks {
		why := cmp.Or(a.Untestable, "no run with the episode "+a.Episode+" has tested it")
		r.Untested = append(r.Untested, UntestedPromise{Mode: c.Mode, Workload: c.Workload, Promise: a.Promise, Why: why, attack: a})
	}
	return err
}

// markTested records the promises that a run has tested. A failing run, whose failures may be
// accepted, counts only if they hid nothing else. The attack of an episode that exposed one counts too.
func (r *Result) markTested(run *completedRun, entries ...*ListEntry) {
	if run.Summary.Exit == judge.ExitInvalid && !run.wasCheckedInFull() {
		return
	}
	r.Tested = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Tested, run.Summary.Attacked))))
	r.Untested = slices.DeleteFunc(r.Untested, func(u UntestedPromise) bool {
		exposedFailure := u.attack.Untestable == "" && slices.ContainsFunc(entries, func(e *ListEntry) bool {
			return e.Episode == u.attack.Episode && e.Status == statusFailed
		})
		isTested := slices.Contains(run.Summary.Attacked, u.Promise) || exposedFailure
		return u.Mode == run.config.Mode && u.Workload == run.config.Workload && isTested
	})
}

// repeatIfUncounted makes an entry pending again if it has passed without testing its promise.
func (r *Result) repeatIfUncounted(e *ListEntry) {
	isUncounted := slices.ContainsFunc(r.Untested, func(u UntestedPromise) bool {
		return u.Mode == e.Mode && u.Workload == e.Workload && u.attack.Episode == e.Episode && u.attack.Untestable == ""
	})
	if e.Status == statusPassed && isUncounted {
		e.attempts++
		e.isDone = e.attempts >= maxAttempts
	}
}

// untestedReason explains why an untested promise or an undecided anomaly keeps the hunt from passing, or returns "".
func (r *Result) untestedReason() string {
	switch {
	case r.undecidedLoss != "":
		return "a loss is undecided, and " + r.undecidedLoss + " is not accepted"
	case r.undecidedOutage != "":
		return "an outage in " + r.undecidedOutage + " is undecided, because the test machine was overloaded"
	case len(r.Untested) > 0:
		u := r.Untested[0]
		return fmt.Sprintf("%s was not tested in %s mode with the %s workload: %s (to pass without it, waive %[1]s)",
			u.Promise, u.Mode, u.Workload, u.Why)
	}
	return ""
}
