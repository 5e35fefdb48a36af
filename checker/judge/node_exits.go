package judge

// This file rules on the exits of nodes. The checker has already left out those on a failing, full,
// corrupt or replaced disk, and those that the target declares.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// reportsExit reports whether the anomaly is the exit of a node.
func (a anomaly) reportsExit(e exits.Exit) bool {
	return a.Class == checker.Invariant && slices.Contains(a.Witnesses, e.Index)
}

// decideExit returns the most lenient ruling that the circumstances of an exit support.
func (f *runFacts) decideExit(e exits.Exit) ruling {
	if e.Exit.Panic != "" && f.guarantee.NeverPanics {
		return ruling{}
	}
	policy, now := &f.losses.Messages, contract.Case{Group: contract.AnyGroup, Began: e.Time, Seen: e.Time}
	rulings := []ruling{f.doubtAbout(e)}
	// An exemption that leaves a server's panics unspecified can last until the end of the run. It says nothing about
	// other exits, such as a failed start.
	if r := policy.Decide(checker.Invariant, now, nil); r.Status == losses.Allowed || e.Exit.Panic != "" {
		rulings = append(rulings, r)
	}
	var applies func(*contract.Permit) bool
	if crash := e.CrashAfterWipe(); crash != nil {
		applies = f.isNotForWipeOf(e.Node())
		rulings = append(rulings, onlyIf(!f.keptNodeDown(crash), unspecifiedBy(crashAfterWipe)))
	}
	lostPower := e.Follows(histories.HarmUnsynced)
	mayHaveStoppedOnErrors := e.Follows(histories.HarmWrites) && !e.IsProgramFault()
	if lostPower || mayHaveStoppedOnErrors { // a node that may stay down may also exit
		cause := cmp.Or(e.Cause, histories.CauseOther)
		if e.IsProgramFault() { // a disk error does not explain it
			cause = histories.CauseOther
		}
		now.Stall, now.Down = true, &contract.Down{Node: e.Node(), Causes: []histories.Cause{cause}}
		rulings = append(rulings, policy.Decide(checker.Stall, now, applies))
	}
	mustRestart := lostPower && f.guarantee.RestartsAfterPowerLoss && e.IsFailedStart()
	if (lostPower || e.FollowsDamageElsewhere()) && !mustRestart && f.mayHaveLostData(e.Time, applies) {
		rulings = append(rulings, unspecifiedBy(exitAfterLoss))
	}
	return losses.MostLenient(rulings...)
}

// keptNodeDown reports whether a crash, and not the earlier wipe, is why a node does not respond. A single
// node cannot learn from another that it must be replaced.
func (f *runFacts) keptNodeDown(crash *exits.CrashAfterWipe) bool {
	return f.needsNoOperator(crash) || crash.ShowsDamage || f.guarantee.SingleNode && !f.guarantee.InitializesOnce
}

// needsNoOperator reports whether the run shows that a wiped node recovers with the command that restarted it.
func (f *runFacts) needsNoOperator(crash *exits.CrashAfterWipe) bool {
	return crash.HasRejoined || crash.RejoinedBefore && !f.guarantee.InitializesOnce
}

// isNotForWipeOf selects the permits that do not begin with a wipe of a node.
func (f *runFacts) isNotForWipeOf(node string) func(*contract.Permit) bool {
	return func(p *contract.Permit) bool {
		beginsPermit := func(wipe *histories.Strike) bool { return wipe.From == p.From }
		return !f.run.Timeline.Any(timeline.Ever(), timeline.On(node), timeline.Harming(histories.HarmDisk), beginsPermit)
	}
}

// mayHaveLostData reports whether the guarantee allows that damage destroyed fully acknowledged
// messages before a time. applies selects the permits, and may be nil.
func (f *runFacts) mayHaveLostData(until int64, applies func(*contract.Permit) bool) bool {
	c := contract.Case{Group: contract.AnyGroup, Seen: until, Ack: contract.AckFull}
	needsDamage := func(p *contract.Permit) bool {
		return p.From > 0 && p.Mechanism != contract.Failover && (applies == nil || applies(p))
	}
	return f.losses.Messages.Decide(checker.LostWrite, c, needsDamage).Status != losses.Forbidden
}

// doubtAbout leaves an exit unspecified if it need not be the server's fault.
func (f *runFacts) doubtAbout(e exits.Exit) ruling {
	switch situations := e.Situations(); {
	case e.IsDeclared(): // the node was restarted, so it explains no stall
	case e.MayBeDueToMachine():
		return unspecifiedBy(exitDueToMachine)
	case e.MayBeByDesign():
		return unspecifiedBy(exitByDesign)
	case f.guarantee.MayFailStop && len(situations) > 0:
		r := unspecifiedBy(undeclaredExit)
		r.Exemption.Reason = fmt.Sprintf("the node may have exited by design; if so, add `exits: %s` to the target file",
			strings.ReplaceAll(fmt.Sprint(situations), " ", ", "))
		return r
	}
	return ruling{}
}

// rulingFromExit leaves a stall unspecified if such an exit preceded it. The harness starts a node again
// for the recovery, so only the machine can also explain a node that is still down then.
func (a anomaly) rulingFromExit() ruling {
	recovery := a.run.Events.Recovery()
	isFinal := recovery != nil && a.endTime >= recovery.Time
	for i, e := range slices.Backward(a.nodeExits) {
		isLatest := !slices.ContainsFunc(a.nodeExits[i+1:], func(later exits.Exit) bool { return later.Node() == e.Node() })
		keptDown := isLatest && e.Index > a.run.FaultsOver && e.MayBeDueToMachine()
		if r := a.doubtAbout(e); r.Status != losses.Forbidden && e.Time <= a.endTime && (!isFinal || keptDown) {
			return r
		}
	}
	return ruling{}
}

func unspecifiedBy(d contract.Definition) ruling {
	return ruling{Status: losses.Unspecified, Exemption: d.Exemption("")}
}
