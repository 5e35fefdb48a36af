// This file presents early acknowledgements.

package cause

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/grouping"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/records/earlyack"
)

// describeEarlyAcks counts early acknowledgements and reads, and returns the first one too.
func describeEarlyAcks(list []*grouping.Member) (_ *wording.EarlyAcks, first *grouping.Member) {
	first = firstViolation(list)
	e := &wording.EarlyAcks{First: first.Anomaly, Account: &first.Account.Account}
	for _, d := range list {
		e.Until = max(e.Until, d.From)
		switch d.Early.Form {
		case earlyack.Read:
			e.Reads++
		case earlyack.Removal:
			e.Removals++
		default:
			e.Acks++
		}
	}
	return e, first
}

// earlyAckCause presents early acknowledgements by the first one, without a location.
func earlyAckCause(list []*grouping.Member) judge.Cause {
	e, first := describeEarlyAcks(list)
	c := causeAbout(first.Account, first.Anomaly, int64(len(list)), e.Sentence())
	c.FromMS, c.ToMS = first.From/1e6, e.Until/1e6
	return c
}

// causeOfEarlyIncident tells the loss, if there was one, and then the early acknowledgements.
func (an *analyzer) causeOfEarlyIncident(inc *grouping.Incident, located bool) (c judge.Cause) {
	lost := inc.MembersWith(func(d *grouping.Member) bool { return d.Class == checker.LostWrite })
	if len(lost) == 0 {
		lost = inc.MembersWith(func(d *grouping.Member) bool { return d.Class.IsLoss() && d.Early.Damaged })
	}
	if len(lost) > 0 {
		acks, _ := describeEarlyAcks(inc.EarlyAcks())
		c = an.explainedCause(groupByAccount(lost)[0], subjectIn(inc, lost), located)
		c.Text += acks.AfterLoss()
	} else {
		c = earlyAckCause(inc.EarlyAcks())
		if located {
			an.timelines.Locate(&c, inc.Namesake.Anomaly)
		}
	}
	violations := inc.MembersWith(func(d *grouping.Member) bool { return d.Class == checker.Invariant && d.SeenAs == nil })
	c.Text += mentionFirstViolation(violations) + "."
	return c
}
