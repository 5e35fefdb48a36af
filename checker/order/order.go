// Package order checks message order (nonmonotonic-send, nonmonotonic-poll, poll-skip) and reported
// high watermarks (uncommitted-read). Package delivery checks for loss. The definitions are in
// cli/explain.yaml, and follow jepsen.tests.kafka.
package order

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Checker checks order. Its running time is linear in the number of messages sent and read.
//
// Result.Figures has the number of anomalies of each class, and:
//
//   - hw_regressions: how often a process saw a partition's high watermark decrease
//   - stalest_poll_ms: the staleness of the stalest poll, measured from the acknowledgement of the
//     first message that it missed
//   - stalest_poll_messages: the number of acknowledged messages that the stalest poll missed
//
// A stale poll is not an anomaly unless the configuration guarantees fresh reads.
type Checker struct {
	// SequentialReads also reports a stale-read for a poll that goes back within its session.
	SequentialReads bool
}

var (
	_ checker.Checker  = (*Checker)(nil)
	_ checker.Follower = (*Checker)(nil)
)

// New returns the checker.
func New() *Checker { return &Checker{} }

// Name implements checker.Checker.
func (*Checker) Name() string { return "order" }

// FollowsLoss returns the classes that can be side effects of a loss: a reader continues in a log
// whose tail was replaced.
func (*Checker) FollowsLoss() []checker.Class {
	return []checker.Class{checker.NonmonotonicPoll, checker.PollSkip}
}

// Check implements checker.Checker. The verdict is Unknown if no message was acknowledged, or if no
// read succeeded.
func (c *Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return finding.Unknown(err.Error())
	}
	cs := &checkState{run: run, findings: finding.NewMessageSet(run)}
	if !slices.ContainsFunc(run.Parts, func(p *recorded.Part) bool { return len(p.Reads) > 0 }) {
		cs.findings.AddInconclusive("no read succeeded")
	}
	var sessions map[int64]int64
	if c.SequentialReads {
		sessions = run.Sessions()
	}
	for p := range finding.UntilCanceled(ctx, &cs.findings, run.Parts) {
		if c.SequentialReads {
			cs.checkSessions(p, sessions)
		}
		cs.checkSendOrder(p)
		cs.checkReads(p)
		cs.measureStaleness(p)
	}
	cs.findings.SetMetric("hw_regressions", float64(cs.regressions))
	cs.findings.SetMetric("stalest_poll_ms", float64(cs.maxStaleness)/1e6)
	cs.findings.SetMetric("stalest_poll_messages", float64(cs.missed))
	return cs.findings.Result()
}

// checkState is the state of one call of Check.
type checkState struct {
	run          *recorded.Run
	findings     finding.Set
	regressions  int
	maxStaleness int64 // ns
	missed       int   // messages that the stalest poll missed
}

// sender identifies a sequence of sends that must stay in order: those of a producer if the history
// records its sequence numbers, and otherwise those of a process.
type sender struct {
	isProducer bool
	number     int
	moved      bool // selects the messages whose final offset differs from the acknowledged one
}

func senderOf(s *recorded.Send) sender {
	if s.Producer > 0 && s.Seq > 0 {
		return sender{isProducer: true, number: s.Producer}
	}
	return sender{number: s.Proc}
}

func (s sender) String() string {
	if s.isProducer {
		return fmt.Sprintf("producer %d", s.number)
	}
	return fmt.Sprintf("process %d", s.number)
}

// checkSendOrder reports acknowledged messages whose offset is not above that of the sender's
// previous message. A producer may have had both in flight at once. Lost messages are ignored: they
// are reported elsewhere, and another message may take their offset. Messages that moved to another
// offset are compared only with each other.
func (cs *checkState) checkSendOrder(p *recorded.Part) {
	bySender := make(map[sender][]int32)
	var all []sender // in the order of their first sends
	for _, s := range p.Sends {
		send := &cs.run.Sends[s]
		if send.Type != histories.OK || send.Offset == histories.Unset || cs.run.Lost(s) {
			continue
		}
		from := senderOf(send)
		from.moved = cs.run.Moved(s)
		if bySender[from] == nil {
			all = append(all, from)
		}
		bySender[from] = append(bySender[from], s)
	}
	for _, from := range all {
		sends := bySender[from]
		if from.isProducer {
			slices.SortStableFunc(sends, func(a, b int32) int { return cmp.Compare(cs.run.Sends[a].Seq, cs.run.Sends[b].Seq) })
		}
		for i, s := range sends[1:] {
			if before := sends[i]; cs.run.Sends[s].Offset <= cs.run.Sends[before].Offset {
				cs.reportNonmonotonicSend(p, from, before, s)
			}
		}
	}
}

// reportNonmonotonicSend reports that a message is not above the one that was sent before it.
func (cs *checkState) reportNonmonotonicSend(p *recorded.Part, from sender, before, s int32) {
	prev, send := &cs.run.Sends[before], &cs.run.Sends[s]
	then := "then"
	if prev.Done == send.Done {
		then = "and after it in the same batch"
	}
	cs.findings.Add(checker.Anomaly{
		Class: checker.NonmonotonicSend, Part: p.ID, Values: []int64{prev.Value, send.Value},
		Offsets:   []int64{prev.Offset, send.Offset},
		Witnesses: []int64{prev.Invoke, prev.Done, send.Invoke, send.Done},
		Explanation: fmt.Sprintf("%s sent message %d, acknowledged at offset %d of partition %d, %s message %d, acknowledged at offset %d",
			from, prev.Value, prev.Offset, p.ID, then, send.Value, send.Offset),
	})
}

// checkReads checks that each poll and final read of p is consistent with itself and with the
// partition's known contents.
func (cs *checkState) checkReads(p *recorded.Part) {
	var known knownOffsets
	lastHW := make(map[int]int64)
	var emptyPolls []int32
	nodes := make(map[string]*watermarkHistory)
	for _, i := range p.Reads {
		r := &cs.run.Reads[i]
		if last, ok := lastHW[r.Proc]; ok && r.HW != histories.Unset && r.HW < last {
			cs.regressions++
		}
		if r.HW != histories.Unset {
			lastHW[r.Proc] = r.HW
		}
		cs.checkHighWatermarkMonotonic(nodes, i)
		if r.F == histories.Poll && len(r.Msgs) == 0 && r.Next() == r.From && r.From < r.End() {
			if emptyPolls = append(emptyPolls, i); len(emptyPolls) == maxEmptyPolls {
				cs.reportEmptyPolls(p, emptyPolls)
			}
		}
		next, ordered := r.From, true // next is the first offset not accounted for
		for k, m := range r.Msgs {
			if m.Offset < next {
				cs.reportNonmonotonicPoll(r, k)
				ordered = false
				break
			}
			if m.Offset > next {
				cs.checkGap(r, &known, next, m.Offset)
			}
			next = m.Offset + 1
		}
		if ordered && r.Resume > next {
			cs.checkGap(r, &known, next, r.Resume)
		}
		if r.HW != histories.Unset && (next > r.HW || !ordered) {
			cs.checkBelowHighWatermark(r)
		}
	}
}

// reportNonmonotonicPoll reports that the k-th message of r is not above the previous one, or is
// below the fetch offset.
func (cs *checkState) reportNonmonotonicPoll(r *recorded.Read, k int) {
	m := r.Msgs[k]
	a := checker.Anomaly{
		Class: checker.NonmonotonicPoll, Part: r.Part, Values: []int64{m.Value}, Offsets: []int64{m.Offset},
		Witnesses: []int64{r.Invoke, r.Done},
	}
	if k == 0 {
		a.Kind = checker.AcrossResponses
		a.Explanation = fmt.Sprintf("process %d read partition %d from offset %d, but got %s at offset %d",
			r.Proc, r.Part, r.From, recorded.DescribeValue("message", m.Value), m.Offset)
	} else {
		prev := r.Msgs[k-1]
		a.Kind = checker.WithinResponse
		a.Values, a.Offsets = []int64{prev.Value, m.Value}, []int64{prev.Offset, m.Offset}
		a.Explanation = fmt.Sprintf("process %d read partition %d from offset %d, and got %s at offset %d before %s at offset %d",
			r.Proc, r.Part, r.From, recorded.DescribeValue("message", prev.Value), prev.Offset,
			recorded.DescribeValue("message", m.Value), m.Offset)
	}
	cs.findings.Add(a)
}

// knownOffsets has the offsets of a partition that certainly hold a message. It is computed at the
// first gap, because most logs have none.
type knownOffsets struct {
	claims    recorded.Grid[recorded.Claim]
	sorted    []int64 // the same offsets, in order
	committed []int64 // the subset that a read_committed consumer must not skip
}

// requiredFor returns the offsets that r must return if it passes them, in order.
func (o *knownOffsets) requiredFor(run *recorded.Run, r *recorded.Read) []int64 {
	if o.sorted == nil {
		o.claims = run.Claims(run.Part(r.Part), func(recorded.Claim, histories.Message, int64) {})
		o.sorted = o.claims.Keys()
	}
	if !r.ReadCommitted {
		return o.sorted
	}
	if o.committed == nil {
		o.committed = slices.DeleteFunc(slices.Clone(o.sorted), func(offset int64) bool {
			s := run.SendOf(o.claims.Get(offset).Value)
			return s >= 0 && run.MayHide(s)
		})
	}
	return o.committed
}

// checkGap reports the messages that r jumped over in [from, to). An offset with no known message
// may be empty: Kafka's logs have such gaps.
func (cs *checkState) checkGap(r *recorded.Read, known *knownOffsets, from, to int64) {
	required := known.requiredFor(cs.run, r)
	first, _ := slices.BinarySearch(required, from)
	end, _ := slices.BinarySearch(required, to)
	skipped := slices.DeleteFunc(slices.Clone(required[first:end]), func(offset int64) bool {
		return cs.run.MayOmit(r, histories.Message{Offset: offset, Value: known.claims.Get(offset).Value})
	})
	if len(skipped) == 0 {
		return
	}
	a := checker.Anomaly{Class: checker.PollSkip, Part: r.Part, Witnesses: []int64{r.Invoke, r.Done}}
	for _, k := range skipped {
		claim := known.claims.Get(k)
		a.Values, a.Offsets = append(a.Values, claim.Value), append(a.Offsets, k)
		if len(a.Witnesses) < 8 {
			a.Witnesses = append(a.Witnesses, claim.Op)
		}
	}
	reached := fmt.Sprintf("got offset %d, but not", to)
	if to == r.Resume {
		reached = fmt.Sprintf("advanced to offset %d, but did not get", to)
	}
	a.Explanation = fmt.Sprintf("process %d read partition %d from offset %d at %s and %s message %d at offset %d (known from op %d)",
		r.Proc, r.Part, r.From, histories.Seconds(r.Return), reached,
		a.Values[0], a.Offsets[0], known.claims.Get(a.Offsets[0]).Op)
	if n := len(skipped) - 1; n > 0 {
		a.Explanation += fmt.Sprintf(", nor %d more", n)
	}
	cs.findings.Add(a)
}
