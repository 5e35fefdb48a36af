package forge

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// exception describes violations that only event logs can distinguish from an allowed loss.
type exception struct {
	name, reason string
	// applies is called for each anomaly that was wrongly exempted. Every such anomaly needs an
	// exception.
	applies func(c *comparison, a *checker.Anomaly) bool
}

func exceptions() []exception {
	return []exception{
		{
			"lost-tail", "the forged loss is the end of a log before a leader change or a fault on its leader, which is what the exemption allows",
			(*comparison).forgesLostTail,
		},
		{
			"lost-commit", "the offset goes back in the first response after a coordinator change or a fault on the coordinator, which may lose the last commits",
			(*comparison).forgesLostCommit,
		},
		{
			"extent-of-a-loss", "the anomaly overlaps a real, allowed loss, whose exact time and entries only event logs show",
			(*comparison).overlapsRealLoss,
		},
	}
}

// forgesLostTail reports whether an anomaly follows from forged losses, each of which lies between two surviving records
// with another leader or a fault between them.
func (c *comparison) forgesLostTail(exempted *checker.Anomaly) (found bool) {
	violations, _ := c.violations()
	for _, a := range violations {
		if a.Class != checker.LostWrite && a.Class != checker.RolledBackRead {
			continue
		}
		lost := &c.forged.Sends[c.forged.SendOf(a.Values[0])]
		if lost.Value != c.forged.Op(lost.Invoke).Sent()[0] && found {
			continue // the record is lost together with its batch
		}
		before, after := &recorded.Send{Offset: -1}, &recorded.Send{Offset: histories.Never, Return: histories.Never}
		for _, i := range c.forged.Part(a.Part).Sends {
			switch s := &c.forged.Sends[i]; {
			case !c.forged.InFinalLog(i) || c.forged.Moved(i):
			case before.Offset < s.Offset && s.Offset < a.Offsets[0]:
				before = s
			case a.Offsets[0] <= s.Offset && s.Offset < after.Offset:
				after = s
			}
		}
		oneNode := cmp.Or(before.Node, lost.Node) == lost.Node && cmp.Or(after.Node, lost.Node) == lost.Node
		if oneNode && !c.faultBetween(lost.Node, min(before.Call, lost.Call, after.Call), max(lost.Return, after.Return)) {
			return false
		}
		found = found || len(exempted.Txns) > 0 || exempted.Part == a.Part
	}
	return found
}

func (c *comparison) forgesLostCommit(a *checker.Anomaly) bool {
	if a.Class != checker.OffsetRegress && a.Class != checker.Reprocessed {
		return false
	}
	var fetch *recorded.GroupOffset
	for _, o := range slices.Backward(c.forged.GroupOffsets) {
		switch {
		case o.Type != histories.OK || o.Part != a.Part:
		case fetch != nil:
			return o.Node != fetch.Node || c.faultBetween(o.Node, o.Call, fetch.Return)
		case slices.Contains(a.Witnesses, o.Done):
			fetch = &o
		}
	}
	return false
}

// faultBetween reports whether a fault affected a node, or moved leaders, in a period.
func (c *comparison) faultBetween(node string, from, to int64) bool {
	return c.forged.Timeline.Any(timeline.Between(from, to), func(s *histories.Strike) bool {
		return slices.Contains(s.Nodes, node) || s.Harm == histories.HarmLeadership
	})
}

func (c *comparison) overlapsRealLoss(a *checker.Anomaly) bool {
	began, seen := c.op.Time, c.op.Time
	for _, w := range a.Witnesses {
		if op := c.forged.Op(w); op != nil && c.forged.OfLoad(op) {
			began, seen = min(began, op.Time), max(seen, op.Time)
		}
	}
	var skipped *recorded.Send // a read may skip a transactional record if its marker was lost
	if isSkip := a.Class == checker.PollSkip || a.Class == checker.Nonlinearizable; isSkip && len(a.Values) > 0 {
		skipped = &c.forged.Sends[c.forged.SendOf(a.Values[0])]
	}
	return slices.ContainsFunc(c.base.losses, func(l checker.Loss) bool {
		inLog := func(i int32) bool { return slices.Contains(l.Parts, c.forged.Sends[i].Part) }
		switch {
		case began > max(l.Until, l.At)+checker.Fenced, seen < l.From-checker.Fenced:
			return false
		case len(a.Txns) > 0:
			return l.Transactions || l.Offsets || slices.ContainsFunc(c.forged.Txn(a.Txns[0]).Sends, inLog)
		case skipped != nil && skipped.Txn != 0 && slices.Contains(l.Parts, a.Part) && skipped.Offset <= l.Last:
			return true
		case l.Offsets:
			return usesCoordinator(c.op)
		}
		return slices.Contains(l.Parts, a.Part) && len(a.Offsets) > 0 && slices.Min(a.Offsets) <= l.Last+1 && slices.Max(a.Offsets) >= l.First-1
	})
}

// exceptionsFor returns the names of the exceptions that together cover some anomalies, or nil.
func (c *comparison) exceptionsFor(anomalies []checker.Anomaly) (names []string) {
	all := exceptions()
	for i := range anomalies {
		k := slices.IndexFunc(all, func(x exception) bool { return x.applies(c, &anomalies[i]) })
		if k < 0 {
			return nil
		}
		names = append(names, all[k].name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
