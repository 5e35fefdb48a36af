package groups

import (
	"fmt"
	"sort"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// CatchUpTime returns how long a group may take to catch up after the final reads, given its
// members' session timeout. Paused members must resume, and the sessions of dead members must
// expire.
func CatchUpTime(session time.Duration) time.Duration { return 20*time.Second + 5*session }

// checkMessages checks that the group neither reprocessed nor skipped messages of a partition.
func (cs *checkState) checkMessages(p *partition) {
	processCount := make(map[int64]int)                   // by value
	firstValueAt := make(map[int64]int64)                 // by offset, the value that was first processed there
	reprocessedAfter := make(map[*operation]*reprocessed) // by the fetch whose offset regressed
	lastFetch, fetches := make(map[string]*operation), p.fetches
	for _, a := range p.processed {
		for ; len(fetches) > 0 && fetches[0].done.Index < a.inv.Index; fetches = fetches[1:] {
			lastFetch[fetches[0].memberName()] = fetches[0]
		}
		f := lastFetch[a.memberName()]
		for _, m := range a.done.Msgs {
			cs.metrics["processed"]++
			if _, taken := firstValueAt[m.Offset]; !taken {
				firstValueAt[m.Offset] = m.Value
			}
			switch processCount[m.Value]++; {
			case processCount[m.Value] == 1:
			case p.regressed[f] == nil || m.Offset >= p.regressed[f].offset():
				cs.metrics["redelivered"]++
			case reprocessedAfter[f] == nil:
				reprocessedAfter[f] = &reprocessed{first: m, firstOp: a, count: 1}
			default:
				reprocessedAfter[f].count++
			}
		}
	}
	for f, r := range reprocessedAfter {
		cs.reportReprocessed(r, f, p.regressed[f])
	}
	cs.checkUnprocessed(p, processCount, firstValueAt)
}

// reprocessed summarizes the committed messages that one member processed again.
type reprocessed struct {
	first   histories.Message
	firstOp *operation
	count   int
}

func (cs *checkState) reportReprocessed(r *reprocessed, f *operation, missed *commit) {
	proof := []*operation{missed.operation, f, r.firstOp}
	if !missed.ok() {
		proof = append(proof, missed.provingFetch)
	}
	cs.findings.Add(checker.Anomaly{
		Class: checker.Reprocessed, Part: f.inv.Part, Values: []int64{r.first.Value},
		Offsets: []int64{r.first.Offset}, Witnesses: witnesses(proof...),
		Explanation: fmt.Sprintf("%s reprocessed %d committed messages of partition %d, starting with message %d at %s: %s, but %s told it to start at %d",
			f.memberName(), r.count, f.inv.Part, r.first.Value,
			r.firstOp.doneTime(), missed.describeProof(), f.node(), fetchedOffset(f)),
	})
}

// checkUnprocessed checks the messages that stayed in the log, but that no member processed. The
// group must not skip any of them, whatever the outcome of the send, because with acks=0 no send is
// acknowledged.
func (cs *checkState) checkUnprocessed(p *partition, processCount map[int64]int, firstValueAt map[int64]int64) {
	part := cs.run.Part(p.id)
	if part == nil {
		return
	}
	// Package retention checks whether the log start offsets were too high.
	starts, advances := evidence.LogStartsOf(cs.run, part), p.offsetAdvances()
	lastStart := max(part.Start, starts.Highest()) // retention continues after the final read
	var backlog []*recorded.Send
	check := func(m histories.Message, _ *recorded.Read) {
		i := cs.run.SendOf(m.Value)
		if i < 0 || processCount[m.Value] > 0 {
			return
		}
		n := sort.Search(len(advances), func(i int) bool { return advances[i].done.Offset > m.Offset })
		switch isPassed := n < len(advances); {
		case isPassed && !starts.ExplainSkip(cs.run, m, advances[n].done.Index):
			cs.reportSkipped(&cs.run.Sends[i], m.Offset, advances[n], firstValueAt)
		case m.Offset < lastStart:
			return
		case cs.run.Sends[i].Type == histories.OK:
			backlog = append(backlog, &cs.run.Sends[i])
		}
		processCount[m.Value] = 1 // check each message only once
	}
	cs.run.EachRemoved(part, check)
	for _, chain := range part.FinalLog.Chains {
		cs.run.Each(chain, check)
	}
	if len(backlog) > 0 && !cs.run.Unwell() && !cs.run.Events.Interrupted() { // otherwise the backlog is expected
		cs.reportLag(part, backlog)
	}
}

// offsetAdvances returns the commits and fetches that first showed each new highest committed
// offset.
func (p *partition) offsetAdvances() (rising []*operation) {
	all := append([]*operation{}, p.fetches...)
	for _, c := range p.commits {
		if c.ok() {
			all = append(all, c.operation)
		}
	}
	sort.Slice(all, func(i, j int) bool { return all[i].done.Index < all[j].done.Index })
	for _, a := range all {
		if len(rising) == 0 || a.done.Offset > rising[len(rising)-1].done.Offset {
			rising = append(rising, a)
		}
	}
	return rising
}

// reportSkipped reports an unprocessed message below the group's committed offset. If the group
// processed another message at that offset, the anomaly lists that one too, because the skip is a
// consequence of its loss.
func (cs *checkState) reportSkipped(s *recorded.Send, offset int64, by *operation, firstValueAt map[int64]int64) {
	a := finding.AnomalyForSend(checker.SkippedMessage, s, witnesses(by)...)
	a.Offsets = []int64{offset}
	if s.Type != histories.OK { // it may have been stored long after its send
		a.Witnesses = append(a.Witnesses, cs.run.Part(by.inv.Part).FinalLog.Done)
	}
	evidence := fmt.Sprintf("%s committed %d for %s at %s", by.node(), by.done.Offset, by.memberName(), by.doneTime())
	if by.inv.F == histories.Committed {
		evidence = fmt.Sprintf("%s reported committed offset %d at %s", by.node(), by.done.Offset, by.doneTime())
	}
	a.Explanation = fmt.Sprintf("message %d at offset %d of partition %d was skipped: %s before it was processed, and no member processed it later",
		s.Value, offset, s.Part, evidence)
	if other, ok := firstValueAt[offset]; ok {
		a.Values = append(a.Values, other)
		a.Explanation += fmt.Sprintf("; the group had processed message %d at that offset", other)
	}
	cs.findings.Add(a)
}

// reportLag reports messages that the group has not reached, if it had enough time to catch up.
func (cs *checkState) reportLag(part *recorded.Part, backlog []*recorded.Send) {
	var last *operation
	session := int64(0)
	for _, a := range cs.ops {
		if a.inv.Member != nil {
			session = max(session, a.inv.Member.Session)
		}
		if last == nil || a.done.Index > last.done.Index {
			last = a
		}
	}
	if last == nil || last.done.Time-part.FinalLog.At < int64(CatchUpTime(time.Duration(session)*time.Millisecond)) {
		cs.findings.AddInconclusive(fmt.Sprintf("the consumer group had no time to process %d messages of partition %d",
			len(backlog), part.ID))
		return
	}
	// The anomaly lists no Values. If it did, package judge would excuse it by any fault since
	// those messages were sent.
	cs.findings.Addf(checker.Anomaly{Class: checker.StuckGroup, Part: part.ID, Witnesses: append(witnesses(last), part.FinalLog.Done)},
		"the consumer group did not catch up in partition %d: %d messages from message %d on were not processed by %s, although a client read them at %s, after the faults",
		part.ID, len(backlog), backlog[0].Value, last.doneTime(), histories.Seconds(part.FinalLog.At))
}
