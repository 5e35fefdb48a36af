package summaries

import (
	"slices"

	"github.com/assay-project/assay/checker/judge"
)

// MergePromises returns the promises that any of several runs tested, and those that none did.
func MergePromises(runs []judge.Summary) (tested []judge.Promise, untested []judge.Untested) {
	listed := make(map[judge.Promise]bool)
	for i := range runs {
		for _, p := range runs[i].Tested {
			if !slices.Contains(tested, p) {
				tested = append(tested, p)
			}
		}
	}
	for i := range runs {
		for _, u := range runs[i].Untested {
			if !listed[u.Promise] && !slices.Contains(tested, u.Promise) {
				listed[u.Promise] = true
				untested = append(untested, u)
			}
		}
	}
	return tested, untested
}

// CommonGuarantee returns what the guarantees of all runs require. It ignores runs that have none.
func CommonGuarantee(runs []judge.Summary) (common judge.Guarantee) {
	for i := range runs {
		common = common.Meet(runs[i].Guarantee)
	}
	return common
}

// MergeQueueStates returns which states of a queue any of several runs reached, or nil for other workloads.
func MergeQueueStates(runs []judge.Summary) (merged map[string]bool) {
	for i := range runs {
		for state, isReached := range runs[i].QueueStates {
			if merged == nil {
				merged = make(map[string]bool)
			}
			merged[state] = merged[state] || isReached
		}
	}
	return merged
}
