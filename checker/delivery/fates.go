package delivery

// This file counts what became of each message, whatever the outcome of its send.

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// countFates must follow checkLost, which finds the holders.
func (cs *checkState) countFates() {
	for _, p := range cs.run.Parts {
		retainedAfter := cs.retainedAfter(p)
		for _, s := range p.Sends {
			cs.messages.Count(cs.run.Sends[s].Type, cs.fateOf(p, s, retainedAfter))
		}
	}
	cs.findings.SetMetric("weak_lost", float64(cs.messages.Weak.Missing))
	cs.findings.SetMetric("info_lost", float64(cs.messages.Unknown.Missing))
}

// retainedAfter returns an op index such that retention cannot have removed a message that was sent
// to p later: the first acknowledgement of a message that the log still holds.
func (cs *checkState) retainedAfter(p *recorded.Part) int64 {
	if p.Start == 0 {
		return histories.Unset
	}
	for _, s := range p.Sends {
		if send := &cs.run.Sends[s]; send.Offset >= p.Start && cs.run.Survived(s) {
			return send.Done
		}
	}
	return recorded.Never
}

func (cs *checkState) fateOf(p *recorded.Part, s int32, retainedAfter int64) checker.Fate {
	send, whole := &cs.run.Sends[s], cs.run.Whole()
	inFinalLog, state := whole.InFinalLog(s), whole.Visibility(s)
	// An acknowledged message is reported as a lost-write even if it has no offset.
	mayHaveExpired := send.Type != histories.OK && send.Offset == histories.Unset && send.Invoke < retainedAfter
	isUnseen := slices.Contains(cs.holders[s], p.Leader)
	switch {
	case !p.FinalLog.Known:
		return checker.Undetermined
	case inFinalLog && !p.FinalLog.Client: // the leader has it, but no client could read the partition
		return checker.Undetermined
	case inFinalLog:
		return cs.fateInFinalLog(send, state)
	case state == recorded.Gone && cs.run.Compactable(s):
		return cs.fateIfOmitted(send, checker.Undetermined)
	case cs.run.InFinalLog(s):
		return checker.Removed
	case !cs.run.Lost(s), isUnseen, mayHaveExpired:
		return checker.Undetermined
	}
	return checker.Missing
}

// fateInFinalLog returns the fate of a record that the read_uncommitted final read returned.
func (cs *checkState) fateInFinalLog(send *recorded.Send, state recorded.Visibility) checker.Fate {
	switch {
	case send.Txn == 0, state == recorded.Visible:
		return checker.Survived
	case state == recorded.Hidden:
		return cs.fateIfOmitted(send, checker.Aborted)
	}
	return checker.Undetermined
}

// fateIfOmitted returns the fate of a transaction's record that read_committed consumers do not get.
// ifIndeterminate applies if the producer never learned whether the transaction committed.
func (cs *checkState) fateIfOmitted(send *recorded.Send, ifIndeterminate checker.Fate) checker.Fate {
	switch cs.run.Txn(send.Txn).Outcome {
	case histories.OK:
		return checker.Missing
	case histories.Fail:
		return checker.Aborted
	}
	return ifIndeterminate
}
