package delivery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// maxFaults is how many faults one explanation names.
const maxFaults = 6

// lost reports acknowledged messages that the final truth of their partition does not hold: as
// unseen where the leader has them in its log all the same, else as lost. Weak and open ones are
// only counted.
func (j *judge) lost() {
	var lostSends []int32
	weak, info := 0, 0
	for _, p := range j.v.Parts {
		if !p.Truth.Known {
			j.undecided(p)
			continue
		}
		j.findHolders(p)
		for _, s := range p.Sends {
			if !j.v.Lost(s) {
				continue
			}
			switch j.v.Sends[s].Type {
			case histories.Weak:
				weak++
			case histories.Info:
				info++
			case histories.OK:
				if slices.Contains(j.holders[s], p.Leader) {
					j.unseen(p, s)
				} else {
					lostSends = append(lostSends, s)
				}
			}
		}
	}
	j.set.Figure("weak_lost", float64(weak))
	j.set.Figure("info_lost", float64(info))
	j.report(lostSends)
}

// undecided notes that p has no truth, if something of it was to be judged, its topic was not
// deleted, and other replicas do not have all of it.
func (j *judge) undecided(p *recorded.Part) {
	acked := slices.ContainsFunc(p.Sends, func(s int32) bool { return j.v.Sends[s].Type == histories.OK })
	if acked && !p.Over.Is() && !j.v.Elsewhere(p) {
		j.set.Undecided(fmt.Sprintf("partition %d has neither a complete final read nor a complete scan of its leader", p.ID))
	}
}

// findHolders notes which replicas hold the sends that the truth of p lacks.
func (j *judge) findHolders(p *recorded.Part) {
	for _, c := range p.Scans {
		j.v.Each(c, func(m histories.Message, _ *recorded.Read) {
			s := j.v.SendOf(m.Value)
			if s >= 0 && j.v.Lost(s) && j.v.Sends[s].Part == p.ID && !slices.Contains(j.holders[s], c.Node) {
				j.holders[s] = append(j.holders[s], c.Node)
			}
		})
	}
}

func (j *judge) unseen(p *recorded.Part, s int32) {
	a := finding.About(checker.Unseen, &j.v.Sends[s], p.Truth.Done)
	a.Explanation = fmt.Sprintf("%s and is in the log of the leader %s, but %s completed without returning it",
		acknowledged(&j.v.Sends[s]), p.Leader, p.Truth.Source)
	j.set.Add(a)
}

// report lists the lost sends, each with the last read that returned it.
func (j *judge) report(lost []int32) {
	listed := make(map[int32]int32) // send -> index of the last read that returned it, + 1
	for _, s := range lost {
		listed[s] = 0
	}
	if len(listed) == 0 {
		return
	}
	for i := range j.v.Reads {
		r := &j.v.Reads[i]
		if r.F == histories.Scan {
			continue
		}
		for _, m := range r.Msgs {
			s := j.v.SendOf(m.Value)
			if _, ok := listed[s]; ok {
				listed[s] = int32(i) + 1
			}
		}
	}
	for _, s := range lost {
		j.lostWrite(j.v.Part(j.v.Sends[s].Part), s, listed[s])
	}
}

func (j *judge) lostWrite(p *recorded.Part, s, last int32) {
	send := &j.v.Sends[s]
	a := finding.About(checker.LostWrite, send, p.Truth.Done)
	var b strings.Builder
	b.WriteString(acknowledged(send))
	since := send.Return
	if last > 0 {
		r := &j.v.Reads[last-1]
		a.Witnesses = append(a.Witnesses, r.Invoke, r.Done)
		since = max(since, r.Return)
		fmt.Fprintf(&b, ", was last read by process %d from %s at %s,", r.Proc, recorded.OrSystem(r.Node), histories.Seconds(r.Return))
	} else {
		b.WriteByte(',')
	}
	fmt.Fprintf(&b, " but is missing from %s", p.Truth.Source)
	if held := j.holders[s]; len(held) > 0 {
		fmt.Fprintf(&b, ", although it is still in the log of %s", strings.Join(held, " and "))
	}
	if t := j.v.Txn(send.Txn); t != nil && t.Outcome == histories.Fail {
		b.WriteString(" (its transaction did not commit, so only read_uncommitted consumers are affected)")
	}
	a.Explanation = b.String() + j.faults(&a, since, p.Truth.At)
	j.set.Add(a)
}

// faults names the faults that were on within [since, until], and makes their injections witnesses
// of a.
func (j *judge) faults(a *checker.Anomaly, since, until int64) string {
	faults := slices.Collect(j.v.Timeline.All(timeline.Between(since, until)))
	if len(faults) == 0 {
		return "; no fault in between"
	}
	var names []string
	for _, f := range faults[:min(len(faults), maxFaults)] {
		names, a.Witnesses = append(names, f.String()), append(a.Witnesses, f.Inject)
	}
	text := "; faults in between: " + strings.Join(names, ", ")
	if more := len(faults) - maxFaults; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// acknowledged says what a client was promised.
func acknowledged(s *recorded.Send) string {
	where := fmt.Sprintf("in partition %d", s.Part)
	if s.Offset != histories.Unset {
		where = fmt.Sprintf("at offset %d of partition %d", s.Offset, s.Part)
	}
	by := recorded.OrSystem(s.Node)
	switch s.Acks {
	case "", histories.AcksAll:
	case histories.AcksAlone:
		by += ", with one copy,"
	default:
		by += ", with acks=" + s.Acks + ","
	}
	return fmt.Sprintf("message %d was acknowledged %s at %s by %s to process %d", s.Value, where, histories.Seconds(s.Return), by, s.Proc)
}
