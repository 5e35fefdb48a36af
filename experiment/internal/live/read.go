// The monitor's own reads, and the state in which they find each send.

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

const (
	maxReaders  = 8
	firstReader = 2_000_000_000 // a process number above those of the run
	readTimeout = harness.DefaultOpTimeout
	// staleTime is how long a client may miss a message before it reconnects: it may be reading from
	// a former leader.
	staleTime = 5 * time.Second
)

// state is the result of looking for a send in the log.
type state uint8

const (
	pending   state = iota // the read is no evidence about the send
	intact                 // it is at its offsets, or it was never known to be stored
	absent                 // it is not at its offsets, and cannot appear there later
	misplaced              // it is at its offsets, and also where it does not belong
	removed                // it is below the log start offset
	expired                // it is a sample that retention was allowed to remove
)

// scope selects the messages to read.
type scope struct {
	all      bool          // every tracked send, instead of the unconfirmed ones
	toEnd    bool          // also the messages after the last tracked one
	patience time.Duration // see endPatience
}

// span is a range of offsets, with both ends included.
type span struct{ low, high int64 }

// spans returns the ranges to read, in order. All but the last are samples.
func (p *partition) spans(sc scope) (all []span) {
	recent, newest := span{math.MaxInt64, -1}, int64(-1)
	for s := range p.all() {
		if s.located() {
			newest, recent.high = max(newest, s.low), max(recent.high, s.high)
			if !s.sample && (sc.all || !s.confirmed) {
				recent.low = min(recent.low, s.low)
			}
		}
	}
	if newest < 0 {
		return nil
	}
	recent.low = min(recent.low, newest)
	if sc.toEnd {
		recent.high = math.MaxInt64
	}
	for _, s := range p.samples {
		if first := s.offsets[0]; sc.all && first < recent.low {
			all = append(all, span{first, slices.Max(s.offsets)})
		}
	}
	slices.SortFunc(all, func(a, b span) int { return cmp.Compare(a.low, b.low) })
	return append(all, recent)
}

// reading is one pass over the spans of a partition.
type reading struct {
	part  *partition
	began instant
	err   error

	msgs       []histories.Message
	has        map[histories.Message]bool
	node       string
	from, next int64 // the first offset, and the one after the last
	start      int64 // the log start offset, if it is above an offset that was requested
	// fence is the latest invocation among the sends that were read. A send that completed before it
	// precedes that one in the log, so a lagging high watermark cannot be why it is missing.
	fence int64
	// overdue is a time, ns. The log's end settles the sends that have been missing since then.
	overdue int64
}

func (r *reading) holds(s *send) bool {
	for i, offset := range s.offsets {
		if offset != histories.Unset && !r.has[histories.Message{Offset: offset, Value: s.values[i]}] {
			return false
		}
	}
	return true
}

// stateOf returns the state of a send whose offsets were among the spans.
func (r *reading) stateOf(s *send) state {
	switch {
	case r.err != nil, !s.complete(), s.done.Index > r.began.index:
		return pending
	case r.holds(s) && s.low >= r.start && s.high < r.next:
		return intact
	case s.low < r.start && s.high < r.next:
		return removed
	case s.done.Index < r.fence, s.missingSince > 0 && s.missingSince <= r.overdue:
		return absent
	}
	return pending
}

// readAll reads all partitions in parallel.
func (m *Monitor) readAll(ctx context.Context, began instant, sc scope) (all []*reading) {
	for _, id := range slices.Sorted(maps.Keys(m.parts)) {
		all = append(all, &reading{part: m.parts[id], began: began, has: make(map[histories.Message]bool)})
	}
	var wg sync.WaitGroup
	for first, c := range m.readers {
		wg.Go(func() {
			for i := first; i < len(all); i += len(m.readers) {
				all[i].err = c.read(ctx, all[i], sc)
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
	m       *Monitor
	process int
	client  harness.Client // nil: not connected
	opened  int64          // when it connected, ns
}

func (c *reader) read(ctx context.Context, r *reading, sc scope) (err error) {
	defer harness.Guard("a client of the live check", &err)
	spans, ended := r.part.spans(sc), false
	for i := 0; i < len(spans) && !ended; i++ {
		r.from, r.next = spans[0].low, max(r.next, spans[i].low)
		for r.next <= spans[i].high && !ended {
			if ended, err = c.poll(ctx, r, i < len(spans)-1); err != nil {
				return err
			}
		}
	}
	since, overdue := r.confirm(), r.began.time-int64(sc.patience)
	if max(since, c.opened) <= r.began.time-int64(staleTime) {
		c.close()
	}
	if since <= overdue && c.endsAt(ctx, r) {
		r.overdue = overdue
	}
	return nil
}

// confirm notes which sends were found. It returns the time since which one has been missing, or
// histories.Never.
func (r *reading) confirm() (since int64) {
	since = histories.Never
	for s := range r.part.all() {
		if !s.complete() || !s.located() || s.low < r.from {
			continue
		}
		state := r.stateOf(s)
		if s.confirmed = state == intact || state == removed; s.confirmed {
			s.missingSince = 0
			continue
		}
		s.missingSince = cmp.Or(s.missingSince, r.began.time)
		since = min(since, s.missingSince)
	}
	return since
}

// poll continues a reading, and reports whether it reached the end of the log. The poll is tracked,
// because it may be the last evidence of a message before retention removes it.
func (c *reader) poll(ctx context.Context, r *reading, oneBatch bool) (ended bool, err error) {
	op := c.request(histories.Poll, r)
	if oneBatch {
		op.Bytes = 1
	}
	c.m.post(op)
	got, err := c.invoke(ctx, op)
	if harness.CodeOf(err) == histories.CodeTopicGone {
		r.fence = math.MaxInt64 // no missing send can appear later
		return true, nil
	}
	if err != nil {
		return true, ignorePastEnd(err)
	}
	op.Type, op.Time, op.Node, op.Start, op.Msgs = histories.OK, int64(c.m.cfg.Clock()), got.Node, got.Start, got.Msgs
	op.HW, op.Next = got.HW, got.Next
	c.m.post(op)
	r.node, r.start, r.next = got.Node, max(r.start, got.Start), max(r.next, got.Start, got.Next)
	for _, m := range got.Msgs {
		r.msgs, r.has[m], r.next = append(r.msgs, m), true, max(r.next, m.Offset+1)
		if s := c.m.byValue[m.Value]; s != nil {
			r.fence = max(r.fence, s.inv.Index)
		}
	}
	if r.next == op.From && r.next < got.HW {
		return true, fmt.Errorf("%s returned no message below its high watermark", got.Node)
	}
	return r.next == op.From || got.HW != histories.Unset && r.next >= got.HW, nil
}

// endsAt reports whether the log has no message after a reading. It uses a final read, which the
// environment rejects while missing replicas may hold back the high watermark.
func (c *reader) endsAt(ctx context.Context, r *reading) bool {
	got, err := c.invoke(ctx, c.request(histories.Final, r))
	if err != nil {
		return ignorePastEnd(err) == nil
	}
	return len(got.Msgs) == 0 && got.HW <= max(r.next, got.Next)
}

func ignorePastEnd(err error) error {
	if harness.CodeOf(err) == histories.CodePastEnd {
		return nil
	}
	return err
}

func (c *reader) request(f string, r *reading) histories.Op {
	op := histories.New(histories.Invoke, c.process, f)
	op.Topic, op.Part, op.From, op.Time = r.part.topic, r.part.id, r.next, int64(c.m.cfg.Clock())
	return op
}

func (c *reader) invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	if c.client == nil {
		client, err := c.m.cfg.Open(ctx, c.process)
		if err != nil {
			return op, err
		}
		c.client, c.opened = client, int64(c.m.cfg.Clock())
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	got, err := c.client.Invoke(ctx, op)
	if harness.CodeOf(err) == histories.CodeLogTruncated { // the client reports a truncation once
		return c.client.Invoke(ctx, op)
	}
	return got, err
}

func (c *reader) close() {
	if c.client != nil {
		_ = c.client.Close() // it has only read
		c.client = nil
	}
}
