// This file deletes old records during the load (DeleteRecords). Most checkers ignore what is below
// the log start offset, so the client rereads each range first, and keeps it if anything is wrong.
// The final reads then show the anomaly.

package txn

import (
	"context"
	"slices"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

// runTrimmer deletes up to the older half of each partition in turn, until the load ends. The new
// log start offset is often inside a batch or a transaction.
func (r *txnRun) runTrimmer(ctx context.Context) {
	actor := r.NewActor()
	defer actor.Close()
	steps := r.newSchedule(trimStream, opsPerTrim)
	starts := make([]int64, r.cfg.partitions)
	part := int32(0)
	for steps.next(ctx) != nil {
		part = (part + 1) % int32(r.cfg.partitions)
		read := r.poll(ctx, actor, committedPoll(part, starts[part]), harness.DefaultOpTimeout)
		end := min(partitions.Position(&read), read.LSO/2)
		if read.Type != histories.OK || end <= starts[part] || !r.expected.confirm(&read, end) {
			continue
		}
		trim := newOp(histories.Trim, part)
		trim.From = end
		if actor.Do(ctx, trim, harness.DefaultOpTimeout).Type == histories.OK {
			starts[part] = end
		}
	}
}

// expectedLog is what a read_committed consumer should find. It is safe for concurrent use.
type expectedLog struct {
	mu       sync.Mutex                    // guards the rest
	required map[int32][]histories.Message // by partition: committed records that are not deleted yet
	offsets  map[int64]int64               // by value: where it was acknowledged or read; Unset if rejected
}

func newExpectedLog() *expectedLog {
	return &expectedLog{required: make(map[int32][]histories.Message), offsets: make(map[int64]int64)}
}

// add notes the outcome of a plain send, or of a send whose transaction has committed.
func (l *expectedLog) add(send *histories.Op) {
	l.mu.Lock()
	defer l.mu.Unlock()
	records := send.Msgs
	if len(records) == 0 {
		records = []histories.Message{{Offset: send.Offset, Value: send.Value}}
	}
	for _, m := range records {
		switch {
		case send.Type == histories.Fail:
			l.offsets[m.Value] = histories.Unset
		case send.Type == histories.OK && m.Offset != histories.Unset:
			l.offsets[m.Value] = m.Offset
			l.required[send.Part] = append(l.required[send.Part], m)
		}
	}
}

// confirm reports whether a read has every required record below end, and no corrupt, rejected or
// duplicated one. It forgets the records that precede the read.
func (l *expectedLog) confirm(read *histories.Op, end int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	returned := make(map[histories.Message]bool)
	for _, m := range read.Msgs {
		offset, known := l.offsets[m.Value]
		corrupt := m.Value < 0
		if corrupt || known && offset != m.Offset {
			return false
		}
		l.offsets[m.Value] = m.Offset
		returned[m] = true
	}
	isDeleted := func(m histories.Message) bool { return m.Offset < max(read.From, read.Start) }
	isMissing := func(m histories.Message) bool { return m.Offset < end && !returned[m] }
	l.required[read.Part] = slices.DeleteFunc(l.required[read.Part], isDeleted)
	return !slices.ContainsFunc(l.required[read.Part], isMissing)
}

// trackedSender adds the plain sends to an expectedLog.
type trackedSender struct {
	*partitions.Sender
	expected *expectedLog
}

// Observe implements harness.Generator.
func (g trackedSender) Observe(c harness.Context, op histories.Op) {
	g.Sender.Observe(c, op)
	if op.F == histories.Send && op.Txn == 0 {
		g.expected.add(&op)
	}
}
