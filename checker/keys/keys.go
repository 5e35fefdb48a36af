// Package keys checks that messages with the same key are stored and read in send order, and that
// retries do not duplicate them. It ignores messages without a key. The definitions are in
// cli/explain.yaml.
package keys

import (
	"cmp"
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// crossPartition is the Anomaly.Part of an anomaly whose messages are in different partitions.
const crossPartition = -1

// Apart reports whether an anomaly of this checker spans several partitions. A log orders messages
// only within one partition.
func Apart(a *checker.Anomaly) bool { return a.Part == crossPartition }

// Checker checks per-key order, in O(n log n).
//
// Result.Figures has the number of anomalies of each class, and longest_key_wait_ms: the longest
// time from a message's first attempt to its acknowledgement.
type Checker struct{}

var _ checker.Checker = (*Checker)(nil)

// New returns the checker.
func New() *Checker { return &Checker{} }

// Name implements checker.Checker.
func (*Checker) Name() string { return "keys" }

// Check implements checker.Checker. The verdict is Unknown if no keyed message was acknowledged, or
// if no poll succeeded.
func (*Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return finding.Unknown(err.Error())
	}
	cs := &checkState{run: run, positions: make([]position, len(run.Sends))}
	cs.groupAttempts()
	if !slices.ContainsFunc(cs.messages, func(m message) bool { return m.acked != nil }) {
		cs.findings.AddInconclusive("no keyed message was acknowledged")
	}
	if !slices.ContainsFunc(run.Reads, func(r recorded.Read) bool { return r.F == histories.Poll }) {
		cs.findings.AddInconclusive("no poll succeeded")
	}
	for step := range finding.UntilCanceled(ctx, &cs.findings,
		[]func(){cs.findPositions, cs.checkStoredOrder, cs.checkReadOrder, cs.checkDuplicates, cs.measureWaits}) {
		step()
	}
	return cs.findings.Result()
}

// checkState is the state of one call of Check.
type checkState struct {
	run       *recorded.Run
	findings  finding.Set
	messages  []message
	messageOf []int32    // by send index: the index into messages, or -1 without a key
	positions []position // by index of Send
}

// message is one logical message, which may have been sent several times.
type message struct {
	attempts []int32        // indexes into Run.Sends, in the order in which they began
	acked    *recorded.Send // the first attempt that was acknowledged ok, or nil
	reported bool           // already reported as read out of order
}

// position is the first occurrence of a send in the final log. read is nil if the send is absent.
type position struct {
	offset int64
	read   *recorded.Read
}

// groupAttempts groups the keyed sends into logical messages.
func (cs *checkState) groupAttempts() {
	order := make([]int32, 0, len(cs.run.Sends))
	cs.messageOf = make([]int32, len(cs.run.Sends))
	for i := range cs.run.Sends {
		cs.messageOf[i] = -1
		if cs.run.Sends[i].Key > 0 {
			order = append(order, int32(i))
		}
	}
	slices.SortFunc(order, func(a, b int32) int { return cmp.Compare(cs.run.Sends[a].Invoke, cs.run.Sends[b].Invoke) })
	type messageID struct{ key, nth int64 }
	known := make(map[messageID]int32)
	for _, i := range order {
		s := &cs.run.Sends[i]
		at, ok := known[messageID{s.Key, s.Nth}]
		if !ok || s.Nth == 0 {
			at = int32(len(cs.messages))
			known[messageID{s.Key, s.Nth}] = at
			cs.messages = append(cs.messages, message{})
		}
		cs.messageOf[i] = at
		m := &cs.messages[at]
		m.attempts = append(m.attempts, i)
		if s.Type == histories.OK && (m.acked == nil || s.Done < m.acked.Done) {
			m.acked = s
		}
	}
}

func (cs *checkState) firstAttempt(m *message) *recorded.Send { return &cs.run.Sends[m.attempts[0]] }

// precedes reports whether a was acknowledged before b was first sent. Concurrent messages have no
// defined order.
func (cs *checkState) precedes(a, b *message) bool { return a.acked.Done < cs.firstAttempt(b).Invoke }

// findPositions finds each keyed send in the final log, or in a read from before its removal.
func (cs *checkState) findPositions() {
	for _, p := range cs.run.Parts {
		locate := func(m histories.Message, r *recorded.Read) {
			i := cs.run.SendOf(m.Value)
			if r == nil || i < 0 || cs.messageOf[i] < 0 || cs.run.Sends[i].Part != p.ID {
				return
			}
			if at := &cs.positions[i]; at.read == nil || m.Offset < at.offset {
				*at = position{m.Offset, r}
			}
		}
		cs.run.EachRemoved(p, locate)
		for _, c := range p.FinalLog.Chains {
			cs.run.Each(c, locate)
		}
	}
}

// checkStoredOrder reports messages of a key that a partition stores out of acknowledgement order.
// It compares individual acknowledged attempts, because an indeterminate attempt may be stored at
// any later time.
func (cs *checkState) checkStoredOrder() {
	for _, p := range cs.run.Parts {
		var stored []int32
		for _, i := range p.Sends {
			if cs.positions[i].read != nil && cs.run.Sends[i].Type == histories.OK {
				stored = append(stored, i)
			}
		}
		slices.SortFunc(stored, func(a, b int32) int {
			return cmp.Or(cmp.Compare(cs.positions[a].offset, cs.positions[b].offset),
				cmp.Compare(cs.run.Sends[a].Invoke, cs.run.Sends[b].Invoke))
		})
		// last has, for each key, the most recently sent message among the offsets visited so far.
		last := make(map[int64]int32)
		for _, i := range stored {
			s := &cs.run.Sends[i]
			before, ok := last[s.Key]
			if ok && s.Done < cs.run.Sends[before].Invoke {
				cs.reportStoredOutOfOrder(i, before)
			}
			if !ok || s.Invoke > cs.run.Sends[before].Invoke {
				last[s.Key] = i
			}
		}
	}
}

// measureWaits measures how long messages waited for their acknowledgement.
func (cs *checkState) measureWaits() {
	longest := int64(0)
	for i := range cs.messages {
		if m := &cs.messages[i]; m.acked != nil {
			longest = max(longest, m.acked.Return-cs.firstAttempt(m).Call)
		}
	}
	cs.findings.SetMetric("longest_key_wait_ms", float64(longest)/1e6)
}
