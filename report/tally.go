package report

import (
	"fmt"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// muchDropped is the part of the load, of 1, from which on a run that never sent it was not the one
// that was asked for.
const muchDropped = 0.1

// Tally counts the operations of a run and its faults, in one line.
func Tally(s *judge.Summary) string {
	o := &s.Ops
	phrase := fmt.Sprintf("%s ok, %s weak, %s info, %s fail", text.Thousands(o.OK), text.Thousands(o.Weak), text.Thousands(o.Info), text.Thousands(o.Fail))
	if o.Starved > 0 {
		phrase += ", " + text.Thousands(o.Starved) + " never sent"
	}
	return phrase + faultClause(s)
}

// droppedPart is the part of the load, of 1, that was due while every client was busy, and was
// never sent.
func droppedPart(o *histories.OpCounts) float64 {
	if o.Starved == 0 {
		return 0
	}
	return float64(o.Starved) / float64(o.Starved+o.Total())
}

// dropped says how much of the load was never sent; "" when all was.
func dropped(o *histories.OpCounts) string {
	if o.Starved == 0 {
		return ""
	}
	return fmt.Sprintf("%s of %s operations (%s) were never sent: every client was busy when they were due",
		text.Thousands(o.Starved), text.Thousands(o.Starved+o.Total()), percentage(droppedPart(o)))
}

// neverSent is the figure of dropped; "" when everything was sent.
func neverSent(o *histories.OpCounts) string {
	if o.Starved == 0 {
		return ""
	}
	return fmt.Sprintf("%s (%s)", text.Thousands(o.Starved), percentage(droppedPart(o)))
}

// overloaded reports whether much of the load was never sent for want of clients. Under faults,
// clients wait because the system does not answer. Then it counts only if they were behind even in
// their best second. st may be nil.
func overloaded(s *judge.Summary, st *Stats) bool {
	if droppedPart(&s.Ops) < muchDropped {
		return false
	}
	if len(s.Faults) == 0 && (s.Nemesis == "" || s.Nemesis == "none") {
		return true
	}
	if st == nil || st.LoadTo <= st.LoadFrom {
		return false
	}
	var best int64
	for i := range st.Seconds {
		best = max(best, st.Seconds[i].Ops.Total())
	}
	const behind = 0.7 // of the operations that are due in a second
	return float64(best) < behind*float64(s.Ops.Starved+s.Ops.Total())/(st.LoadTo-st.LoadFrom).Seconds()
}

// rejectedSends describes the sends that failed or timed out, if they are at least a fifth of all.
func rejectedSends(s *judge.Summary) string {
	const heavy = 0.2
	n := &s.Sends
	if n.OK == 0 && n.Fail == 0 { // with acks=0, every send is indeterminate
		return ""
	}
	if share := float64(n.Fail) / float64(n.Total()); share >= heavy && n.Fail >= n.Info {
		return percentage(share) + " of sends were rejected"
	}
	if share := float64(n.Fail+n.Info) / float64(n.Total()); share >= heavy && n.OK > 0 {
		return percentage(share) + " of sends were unacknowledged"
	}
	return ""
}

// notes are what the reader should know beside the verdict.
func notes(d *Document) []string { return notesWith(d, nil) }

// notesWith is notes for a run whose figures are known.
func notesWith(d *Document, st *Stats) []string {
	if !overloaded(&d.Summary, st) {
		return d.Warnings
	}
	return append([]string{dropped(&d.Summary.Ops) + "; use more clients or a lower rate"}, d.Warnings...)
}

// percentage writes a part of 1, and never rounds something to nothing.
func percentage(part float64) string {
	if part > 0 && part < 0.01 {
		return "under 1 %"
	}
	return fmt.Sprintf("%.0f %%", 100*part)
}
