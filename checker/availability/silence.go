package availability

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// part is one partition, as this checker sees it.
type part struct {
	*recorded.Part
	acks    []int64 // times of the acknowledgements under load, ok or weak, in order
	calls   []int32 // the sends under load, in the order of their invocations
	probes  []int32 // those after the recovery, in the same order
	excused []Span  // in order, apart from each other
}

func (j *judge) part(p *recorded.Part) *part {
	x := &part{Part: p, excused: merge(j.excused(p.ID)), acks: make([]int64, 0, len(p.Sends)+1), calls: make([]int32, 0, len(p.Sends))}
	for _, i := range p.Sends {
		s := &j.v.Sends[i]
		if s.Txn != 0 { // it also needs its coordinator, and fails if its producer is fenced
			continue
		}
		if s.Invoke > j.v.LoadOver {
			x.probes = append(x.probes, i)
			continue
		}
		if s.Acks == histories.AcksNone { // it waits for nothing
			continue
		}
		x.calls = append(x.calls, i)
		if acknowledged(s) {
			x.acks = append(x.acks, s.Return)
		}
	}
	slices.Sort(x.acks)
	byCall := func(a, b int32) int { return cmp.Compare(j.v.Sends[a].Invoke, j.v.Sends[b].Invoke) }
	slices.SortStableFunc(x.calls, byCall) // faster, as they are nearly in order
	slices.SortFunc(x.probes, byCall)
	return x
}

func acknowledged(s *recorded.Send) bool { return s.Type == histories.OK || s.Type == histories.Weak }

// merge sorts spans, and makes one of those that overlap.
func merge(all []Span) []Span {
	all = slices.SortedFunc(slices.Values(all), func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	var apart []Span
	for _, s := range all {
		if n := len(apart); n > 0 && s.From <= apart[n-1].Until {
			apart[n-1].Until = max(apart[n-1].Until, s.Until)
			continue
		}
		apart = append(apart, s)
	}
	return apart
}

// excuses reports whether a moment is excused.
func (p *part) excuses(at int64) bool {
	return slices.ContainsFunc(p.excused, func(s Span) bool { return s.From <= at && at <= s.Until })
}

// owed returns how much of a time nothing excuses, ns.
func (p *part) owed(w Span) int64 {
	left := w.Until - w.From
	for _, s := range p.excused {
		left -= max(0, min(s.Until, w.Until)-max(s.From, w.From))
	}
	return left
}

// silences judges the times between the acknowledgements of a partition, however many faults they
// span. It reports whether a send was tried that nothing excuses. others: some partition
// acknowledged something.
func (j *judge) silences(p *part, others bool) (tried bool) {
	if len(p.calls) == 0 {
		return false
	}
	first, end := j.v.Sends[p.calls[0]].Call, j.v.LoadEnd
	if p.Over.Is() {
		end = min(end, p.Over.At)
	}
	last := first
	for _, t := range append(p.acks, end) {
		if w := (Span{last, t}); !j.waits(p, w) && p.owed(w) > j.budget && j.proven(p, w) > j.budget {
			j.silence(p, w)
		}
		last = t
	}
	if len(p.acks) == 0 && others && !p.Over.Is() && !slices.ContainsFunc(p.probes, func(i int32) bool { return acknowledged(&j.v.Sends[i]) }) {
		// It never worked, however short that was. A topic that was deleted may have been there for
		// less time than it needs to begin, and no probe can tell.
		j.silence(p, Span{first, end})
	}
	return slices.ContainsFunc(p.calls, func(i int32) bool { return !p.excuses(j.v.Sends[i].Call) })
}

// proven returns for how long within w the sends show an outage that nothing excuses, ns.
func (j *judge) proven(p *part, w Span) int64 {
	var tried []*recorded.Send
	for _, i := range p.calls {
		if s := &j.v.Sends[i]; s.Call >= w.From && s.Call <= w.Until {
			tried = append(tried, s)
		}
	}
	total := p.owed(w)
	for _, unproven := range merge([]Span{j.misled(p, w), unobserved(tried, w)}) {
		total -= p.owed(unproven)
	}
	return total
}

// silence reports that p acknowledged nothing within w, if enough was tried that nothing excuses.
func (j *judge) silence(p *part, w Span) {
	var vain []*recorded.Send
	tries, before := 0, int64(-1) // the messages of a batch are one try
	for _, i := range p.calls {
		s := &j.v.Sends[i]
		if s.Call < w.From || s.Call > w.Until || p.excuses(s.Call) {
			continue
		}
		// The sends whose acknowledgement ends the silence were not tried in vain.
		if !acknowledged(s) || s.Return > w.Until {
			vain = append(vain, s)
			if s.Invoke != before {
				tries, before = tries+1, s.Invoke
			}
		}
	}
	if tries < minAttempts {
		return
	}
	a, b := vain[0], vain[len(vain)-1]
	why := "no fault explains the outage"
	if owed := p.owed(w); owed < w.Until-w.From {
		why = fmt.Sprintf("faults explain only %s of the outage", histories.Seconds(w.Until-w.From-owed))
	}
	j.set.Add(checker.Anomaly{
		Class: checker.Stall, Part: p.ID, Witnesses: witnesses(a, b),
		Explanation: fmt.Sprintf("partition %d acknowledged no writes from %s to %s, although %d sends were attempted, and %s",
			p.ID, histories.Seconds(w.From), histories.Seconds(w.Until), tries, why),
	})
}

// misled returns the part of a silence that proves no stall: the next leader answered readers, but
// every send went to the former one. That one was cut off from it, and so went on telling clients
// that it leads. The span is empty if followers answer readers, too.
func (j *judge) misled(p *part, w Span) (span Span) {
	var former, next string
	for _, i := range p.calls {
		if s := &j.v.Sends[i]; acknowledged(s) && s.Return == w.From {
			former = s.Node
		}
	}
	if former == "" {
		return Span{}
	}
	for _, i := range p.Reads {
		r := &j.v.Reads[i]
		cuts := func(k *histories.Strike) bool { return !k.Stops() && k.Parts(former, r.Node, r.Call, r.Return) }
		switch {
		case r.F != histories.Poll || r.Node == former || r.Return < w.From-settled || r.Return > w.Until:
		case r.Return <= w.From, next != "" && r.Node != next:
			return Span{}
		case j.v.Timeline.Any(timeline.Ever(), cuts):
			next, span = r.Node, Span{cmp.Or(span.From, r.Return), max(span.Until, r.Return)}
		}
	}
	for _, i := range p.calls {
		if s := &j.v.Sends[i]; s.Call >= span.From && s.Call <= span.Until && s.Node != former && !acknowledged(s) {
			return Span{}
		}
	}
	return span
}

// witnesses are the ops of two sends.
func witnesses(a, b *recorded.Send) []int64 { return []int64{a.Invoke, a.Done, b.Invoke, b.Done} }

// probes judges what was sent after the recovery: some message must have been acknowledged as
// promised, and it must have been read. others: something was acknowledged under load.
func (j *judge) probes(p *part, others bool) {
	if len(p.probes) == 0 || j.v.Events.Interrupted() {
		return
	}
	var acked *recorded.Send
	weak := 0
	for _, i := range p.probes {
		switch s := &j.v.Sends[i]; s.Type {
		case histories.OK:
			acked = s
		case histories.Weak:
			weak++
		}
	}
	a, b := &j.v.Sends[p.probes[0]], &j.v.Sends[p.probes[len(p.probes)-1]]
	if acked != nil {
		if !acked.Removed {
			j.served(p, acked)
		}
		return
	}
	// Where nothing ever worked, one try may have met a mistake of the test.
	if !others && b.Call-a.Call <= j.budget {
		return
	}
	what := "acknowledged no writes"
	if weak > 0 {
		what = fmt.Sprintf("acknowledged no writes with the configured guarantee (%d weakly)", weak)
	}
	j.set.Add(checker.Anomaly{
		Class: checker.Stall, Part: p.ID, Witnesses: witnesses(a, b),
		Explanation: fmt.Sprintf("after recovery, partition %d %s, although %d messages were sent to it from %s to %s",
			p.ID, what, len(p.probes), histories.Seconds(a.Call), histories.Seconds(b.Call)),
	})
}

// served reports a probe that was acknowledged, and that polls did not return for longer than the
// budget, or nobody at all.
func (j *judge) served(p *part, probe *recorded.Send) {
	// Other checkers report what a complete final read lacks.
	read, until := p.Truth.Known && p.Truth.Client, probe.Return
	for _, i := range p.Reads {
		r := &j.v.Reads[i]
		if r.Invoke < probe.Done {
			continue
		}
		has := slices.ContainsFunc(r.Msgs, func(m histories.Message) bool { return m.Value == probe.Value })
		switch {
		case has && r.F == histories.Poll:
			return
		case r.F == histories.Poll && r.From <= probe.Offset && (!r.ReadCommitted || probe.Offset < r.LSO):
			until = max(until, r.Return)
		}
		read = read || has
	}
	late := until-probe.Return > j.budget
	if late && j.gone(p, probe) {
		return // it is lost, which another checker reports
	}
	if read && !late {
		return
	}
	what := "no poll and no final read returned it"
	if late {
		what = "no poll returned it until " + histories.Seconds(until)
	}
	j.set.Add(checker.Anomaly{
		Class: checker.Unseen, Part: p.ID, Values: []int64{probe.Value}, Offsets: []int64{probe.Offset}, Witnesses: witnesses(probe, probe),
		Explanation: fmt.Sprintf("message %d was acknowledged at offset %d of partition %d at %s, after recovery, but %s",
			probe.Value, probe.Offset, p.ID, histories.Seconds(probe.Return), what),
	})
}

// gone reports whether a probe is neither in the end state nor in the log of the leader.
func (j *judge) gone(p *part, probe *recorded.Send) bool {
	held := false
	log, _ := p.LeaderScan()
	j.v.Each(log, func(m histories.Message, _ *recorded.Read) { held = held || m.Value == probe.Value })
	return j.v.Lost(j.v.SendOf(probe.Value)) && !held
}
