// Reads the tracked messages back, and determines the state of each send. The monitor tracks all
// recent sends, and a few older ones, called samples, that reveal the loss of old data.

package live

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// The clients that read messages back.
const (
	MaxReaders         = 8
	FirstReaderProcess = 2_000_000_000 // the first reader's client ID, above those of the workload
	ReadTimeout        = harness.DefaultOpTimeout
	// staleClientTimeout is how long a client may miss a message before it reconnects: it may be
	// reading from a former leader.
	staleClientTimeout = 5 * time.Second
)

// SendState is the result of looking for a send in the log. A send that a read does not find is
// called missing. It stays pending, because the high watermark may be lagging, until a later send
// or the confirmed end of the log proves that it is lost.
type SendState uint8

// The states of a send.
const (
	Pending       SendState = iota // the read gives no evidence about the send
	Intact                         // it is at its offsets, or it was never known to be stored
	Lost                           // it is not at its offsets, and cannot appear there later
	Misplaced                      // it is at its offsets, but was also seen at an unexpected position
	BelowLogStart                  // the log start offset has moved past it
	Expired                        // it is a sample that retention was allowed to remove
)

// readScope selects the messages to read.
type readScope struct {
	all           bool          // every tracked send, instead of the unconfirmed ones
	toEnd         bool          // also the messages after the last tracked one
	logEndTimeout time.Duration // the constant logEndTimeout, or FinalLogEndTimeout
}

// offsetRange is a range of offsets, with both ends included.
type offsetRange struct{ low, high int64 }

// rangesToRead returns the offset ranges to read, in order. The last covers the recent sends, and
// each of the others covers one older, sampled send.
func (p *partition) rangesToRead(scope readScope) (all []offsetRange) {
	recent, newest := offsetRange{math.MaxInt64, -1}, int64(-1)
	for s := range p.allSends() {
		if s.hasOffset() {
			newest, recent.high = max(newest, s.low), max(recent.high, s.high)
			if !s.sample && (scope.all || !s.confirmed) {
				recent.low = min(recent.low, s.low)
			}
		}
	}
	if newest < 0 {
		return nil
	}
	recent.low = min(recent.low, newest)
	if scope.toEnd {
		recent.high = math.MaxInt64
	}
	for _, s := range p.samples {
		if first := s.offsets[0]; scope.all && first < recent.low {
			all = append(all, offsetRange{first, slices.Max(s.offsets)})
		}
	}
	slices.SortFunc(all, func(a, b offsetRange) int { return cmp.Compare(a.low, b.low) })
	return append(all, recent)
}

// partitionRead is the result of one pass over the offset ranges of a partition.
type partitionRead struct {
	part  *partition
	began historyPosition
	err   error

	msgs                    []histories.Message
	seen                    map[histories.Message]bool
	node                    string
	firstOffset, nextOffset int64 // the range that was read; nextOffset is exclusive
	logStartOffset          int64 // set only if it is above a requested offset
	// latestInvokeIndex is the history index of the latest invocation among the sends that were
	// read. A send that completed before it must be earlier in the log, so a lagging high watermark
	// cannot explain its absence.
	latestInvokeIndex int64
	// missingCutoff is a time in ns, set once the end of the log is confirmed. Sends that have been
	// missing since then or longer count as lost.
	missingCutoff int64
}

func (r *partitionRead) contains(s *send) bool {
	for i, offset := range s.offsets {
		if offset != histories.Unset && !r.seen[histories.Message{Offset: offset, Value: s.values[i]}] {
			return false
		}
	}
	return true
}

// stateOf returns the state of a send whose offsets were within the ranges read.
func (r *partitionRead) stateOf(s *send) SendState {
	switch {
	case r.err != nil, !s.complete(), s.done.Index > r.began.index:
		return Pending
	case r.contains(s) && s.low >= r.logStartOffset && s.high < r.nextOffset:
		return Intact
	case s.low < r.logStartOffset && s.high < r.nextOffset:
		return BelowLogStart
	case s.done.Index < r.latestInvokeIndex, s.missingSince > 0 && s.missingSince <= r.missingCutoff:
		return Lost
	}
	return Pending
}

// readAll reads all partitions in parallel.
func (m *Monitor) readAll(ctx context.Context, began historyPosition, scope readScope) (all []*partitionRead) {
	for _, id := range slices.Sorted(maps.Keys(m.parts)) {
		all = append(all, &partitionRead{part: m.parts[id], began: began, seen: make(map[histories.Message]bool)})
	}
	var wg sync.WaitGroup
	for first, c := range m.readers {
		wg.Go(func() {
			for i := first; i < len(all); i += len(m.readers) {
				all[i].err = c.read(ctx, all[i], scope)
			}
		})
	}
	wg.Wait()
	return all
}

func (m *Monitor) disconnect() {
	for _, c := range m.readers {
		c.close()
	}
}

// reader is one of the monitor's clients. It changes only the sends of the partition that it reads.
type reader struct {
	m           *Monitor
	process     int
	client      harness.Client // nil: not connected
	connectedAt int64          // in ns
}

func (c *reader) read(ctx context.Context, r *partitionRead, scope readScope) (err error) {
	defer harness.Guard("a client of the live check", &err)
	ranges, atEnd := r.part.rangesToRead(scope), false
	for i := 0; i < len(ranges) && !atEnd; i++ {
		r.firstOffset, r.nextOffset = ranges[0].low, max(r.nextOffset, ranges[i].low)
		for r.nextOffset <= ranges[i].high && !atEnd {
			if atEnd, err = c.poll(ctx, r, i < len(ranges)-1); err != nil {
				return err
			}
		}
	}
	since, cutoff := r.markConfirmed(), r.began.time-int64(scope.logEndTimeout)
	if max(since, c.connectedAt) <= r.began.time-int64(staleClientTimeout) {
		c.close()
	}
	if since <= cutoff && c.isAtLogEnd(ctx, r) {
		r.missingCutoff = cutoff
	}
	return nil
}

// markConfirmed records which sends were found. It returns the earliest time since which a send has
// been missing, or histories.Never.
func (r *partitionRead) markConfirmed() (since int64) {
	since = histories.Never
	for s := range r.part.allSends() {
		if !s.complete() || !s.hasOffset() || s.low < r.firstOffset {
			continue
		}
		state := r.stateOf(s)
		if s.confirmed = state == Intact || state == BelowLogStart; s.confirmed {
			s.missingSince = 0
			continue
		}
		s.missingSince = cmp.Or(s.missingSince, r.began.time)
		since = min(since, s.missingSince)
	}
	return since
}

// poll fetches more of r, and reports whether it reached the end of the log. The poll is tracked,
// because it may be the last evidence of a message before retention removes it.
func (c *reader) poll(ctx context.Context, r *partitionRead, oneBatch bool) (atEnd bool, err error) {
	op := c.newRequest(histories.Poll, r)
	if oneBatch {
		op.Bytes = 1
	}
	c.m.enqueue(op)
	resp, err := c.invoke(ctx, op)
	if harness.CodeOf(err) == histories.CodeTopicGone {
		r.latestInvokeIndex = math.MaxInt64 // no missing send can appear later
		return true, nil
	}
	if err != nil {
		return true, ignorePastEnd(err)
	}
	op.Type, op.Time, op.Node, op.Start, op.Msgs = histories.OK, int64(c.m.cfg.Clock()), resp.Node, resp.Start, resp.Msgs
	op.HW, op.Next = resp.HW, resp.Next
	c.m.enqueue(op)
	r.node, r.logStartOffset, r.nextOffset =
		resp.Node, max(r.logStartOffset, resp.Start), max(r.nextOffset, resp.Start, resp.Next)
	for _, m := range resp.Msgs {
		r.msgs, r.seen[m], r.nextOffset = append(r.msgs, m), true, max(r.nextOffset, m.Offset+1)
		if s := c.m.byValue[m.Value]; s != nil {
			r.latestInvokeIndex = max(r.latestInvokeIndex, s.inv.Index)
		}
	}
	if r.nextOffset == op.From && r.nextOffset < resp.HW {
		return true, fmt.Errorf("%s returned no message below its high watermark", resp.Node)
	}
	return r.nextOffset == op.From || resp.HW != histories.Unset && r.nextOffset >= resp.HW, nil
}

// isAtLogEnd reports whether the log has no message after those in r. It uses the operation
// histories.Final instead of a poll, because the environment rejects that operation while missing
// replicas may hold back the high watermark.
func (c *reader) isAtLogEnd(ctx context.Context, r *partitionRead) bool {
	resp, err := c.invoke(ctx, c.newRequest(histories.Final, r))
	if err != nil {
		return ignorePastEnd(err) == nil
	}
	return len(resp.Msgs) == 0 && resp.HW <= max(r.nextOffset, resp.Next)
}

func ignorePastEnd(err error) error {
	if harness.CodeOf(err) == histories.CodePastEnd {
		return nil
	}
	return err
}

func (c *reader) newRequest(f string, r *partitionRead) histories.Op {
	op := histories.New(histories.Invoke, c.process, f)
	op.Topic, op.Part, op.From, op.Time = r.part.topic, r.part.id, r.nextOffset, int64(c.m.cfg.Clock())
	return op
}

func (c *reader) invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	if c.client == nil {
		client, err := c.m.cfg.Open(ctx, c.process)
		if err != nil {
			return op, err
		}
		c.client, c.connectedAt = client, int64(c.m.cfg.Clock())
	}
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	resp, err := c.client.Invoke(ctx, op)
	if harness.CodeOf(err) == histories.CodeLogTruncated { // the client reports a truncation once
		return c.client.Invoke(ctx, op)
	}
	return resp, err
}

func (c *reader) close() {
	if c.client != nil {
		_ = c.client.Close() // a reader has nothing to flush
		c.client = nil
	}
}
