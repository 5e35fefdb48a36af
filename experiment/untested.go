// Decides what the promises that a passing run left untested mean, and suggests how to test them.

package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/experiment/coverage"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/nemesis"
)

// reportUntested suggests how to test each untested promise. If the run is a standard test, one that was not
// waived makes it inconclusive.
func (r *Result) reportUntested(m *harness.Manifest) {
	s, isStandard := &r.Summary, slices.Contains(m.Nemesis, nemesis.Standard)
	s.QueueStates = coverage.QueueStates(r.run, r.figure)
	r.reportUncheckedOrder()
	var reasons []string
	for i := range s.Untested {
		u := &s.Untested[i]
		if u.Waived = slices.Contains(m.Waived, string(u.Promise)); u.Waived {
			continue
		}
		// A fault could harm an existing cluster, and no change helps a workload without known writes.
		if m.Env != EnvExternal && s.Acknowledgements.Total > 0 {
			u.Change = changeToTest(u.Promise, m)
			u.Try = u.Change.Flags()
		}
		if !isStandard {
			continue
		}
		why := cmp.Or(m.Untestable[string(u.Promise)], r.obstacleTo(u.Promise, m))
		if why == "" {
			r.missed = append(r.missed, u.Promise)
			why = "no attack on it counted" + r.firstMissedEpisode(u.Promise)
		}
		reasons = append(reasons, fmt.Sprintf("the promise %s was not tested: %s (to pass without it, waive %[1]s)", u.Promise, why))
	}
	for _, reason := range reasons {
		r.MarkInconclusive(judge.ReasonUntested, reason)
	}
}

// reportUncheckedOrder says how many messages of a FIFO queue could have come in any order.
func (r *Result) reportUncheckedOrder() {
	checked, _ := r.figure(order.FigureOrdered)
	if unchecked, _ := r.figure(order.FigureUnchecked); unchecked > 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("the order of %s of %s was not checked, because a disconnect or a fault "+
			"may have returned them to the queue", text.Thousands(unchecked), text.Count(checked+unchecked, "delivered message")))
	}
}

// obstacleTo says why no repetition of an attack can test a promise, or returns "".
func (r *Result) obstacleTo(p judge.Promise, m *harness.Manifest) string {
	isNoOverlap := func(n histories.Noted) bool { return n.Note == histories.NoteNoSyncOverlap }
	switch succeeded, _, failure := countSnapshots(r.run.Events.Notes); {
	case p == judge.PromiseSnapshots && succeeded == 0:
		return "every snapshot request failed" + failure
	case p != judge.PromiseGroupCommit:
	case m.Load.Clients == 1:
		return "with one client, no write can overlap a sync"
	case slices.ContainsFunc(r.run.Events.Notes, isNoOverlap):
		return "without ptrace, no write can overlap a sync"
	}
	return ""
}

// firstMissedEpisode returns a clause that says why an episode for a promise did not take place, or "".
func (r *Result) firstMissedEpisode(p judge.Promise) string {
	for _, e := range r.Summary.Episodes {
		if !e.TookPlace && e.Scenario == attacksOn(p)[0] {
			return ", because of " + e.Reason
		}
	}
	return ""
}

// changeToTest returns the standard test, in an environment that can attack a promise. It is empty if the
// run was that already.
func changeToTest(p judge.Promise, m *harness.Manifest) (change judge.SpecChange) {
	if !slices.Contains(m.Nemesis, nemesis.Standard) {
		change.Nemesis = nemesis.Standard
	}
	needsDisk := slices.Contains([]judge.Promise{judge.PromiseFsync, judge.PromiseGroupCommit, judge.PromiseFailedSync, judge.PromiseRestart}, p)
	needsNetwork := p == judge.PromiseReplication
	switch {
	case m.Env == EnvLocal && (needsDisk || needsNetwork):
		change.Env = EnvDocker
		if strings.HasPrefix(m.Versions.OS, "linux/") {
			change.Env = EnvLinux
		}
	case m.Env == EnvDocker && needsDisk && !ranOnAssayDisks(m):
		change.Disk = diskExt4
	}
	return change
}
