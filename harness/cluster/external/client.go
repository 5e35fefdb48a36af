package external

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// bases has, for each partition of the user's topic, the log end offset before the run. It is
// nil for a fresh topic, in which any message that the run has not sent is a phantom.
type bases []int64

func (b bases) of(part int32) int64 {
	if int(part) >= len(b) {
		return 0
	}
	return b[part]
}

// messages is what all clients of a run know of the messages in its topic.
type messages struct {
	bases bases
	watch *watch

	mu    sync.Mutex      // guards the rest; held for map accesses only
	sent  valueSet        // values, where there are bases
	acked map[int32]int64 // by partition: the offset after the latest acknowledgement
}

func newMessages(bases []int64, w *watch) *messages {
	return &messages{bases: bases, watch: w, acked: make(map[int32]int64)}
}

// own returns those of some messages that this run has sent.
func (m *messages) own(all []histories.Message) []histories.Message {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(all, func(msg histories.Message) bool { return !m.sent.has(msg.Value) })
}

// client shows a run only its own part of the topic, and withholds answers that would accuse a
// cluster of what its operator did.
type client struct {
	harness.Client
	*messages
	observer *observer
}

// Invoke implements harness.Client.
func (c *client) Invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	switch op.F {
	case histories.Send:
		return c.send(ctx, op)
	case histories.Poll, histories.Final:
		read := c.read
		if c.bases != nil {
			read = c.readOwn
		}
		got, err := read(ctx, op)
		if err != nil && c.watch.isGone(op.Part) {
			return readOfGoneTopic(op, err)
		}
		if err == nil && op.F == histories.Final {
			err = c.doubt(&got)
		}
		return got, err
	}
	return c.Client.Invoke(ctx, op)
}

// readOfGoneTopic completes a read that has failed because its partition is gone. The final contents
// of such a partition are known: it has no messages.
func readOfGoneTopic(op histories.Op, err error) (histories.Op, error) {
	if op.F != histories.Final {
		return op, harness.WithCode(err, histories.CodeTopicGone)
	}
	op.HW = op.From
	if op.ReadCommitted {
		op.LSO = op.From
	}
	return op, nil
}

func (c *client) send(ctx context.Context, op histories.Op) (histories.Op, error) {
	values := op.Sent()
	c.mu.Lock()
	before := c.acked[op.Part]
	if c.bases != nil {
		for _, v := range values {
			c.sent.add(v)
		}
	}
	c.mu.Unlock()
	got, err := c.Client.Invoke(ctx, op)
	first := got.Offset
	if len(got.Msgs) > 0 {
		first = got.Msgs[0].Offset
	}
	if err != nil && !errors.Is(err, harness.ErrWeak) || first == histories.Unset {
		return got, err
	}
	c.watch.refuteDenial(op.Part)
	if base := c.bases.of(op.Part); c.bases != nil && first < base {
		return got, fmt.Errorf("stored at offset %d, though the partition ended at %d before the run", first, base)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	end := first + int64(len(values))
	if now := c.acked[op.Part]; now != before { // another send was answered meanwhile, and may be later
		end = max(end, now)
	}
	c.acked[op.Part] = end
	return got, err
}

// read reads once, and reports the log start offset to the observer.
func (c *client) read(ctx context.Context, op histories.Op) (histories.Op, error) {
	got, err := c.Client.Invoke(ctx, op)
	if err == nil {
		c.observer.sawStart(ctx, op.Part, got.Start)
	}
	return got, err
}

// readOwn reads past the messages of other writers: a poll up to some message of the run, a final
// read to the end. The end of the partition says nothing about the run's messages, so a poll states
// none, and a final read states the end of those.
func (c *client) readOwn(ctx context.Context, op histories.Op) (histories.Op, error) {
	base, end := c.bases.of(op.Part), int64(histories.Unset)
	ask := op
	for ask.From = max(op.From, base); ; {
		got, err := c.read(ctx, ask)
		if op.F == histories.Final && ask.From == base && harness.CodeOf(err) == histories.CodePastEnd {
			break // the partition is shorter than before the run, so it has none of the run's offsets
		}
		if err != nil {
			return op, err
		}
		if end == histories.Unset {
			end = got.HW // the others write on
		}
		if got.Start > ask.From { // all messages read so far have been removed
			ask.From, op.Start, op.Msgs = got.Start, got.Start, nil
		}
		if got.Next > ask.From { // past transaction markers
			ask.From = got.Next
		} else if n := len(got.Msgs); n > 0 {
			ask.From = got.Msgs[n-1].Offset + 1
		} else if ask.From < min(end, got.HW) {
			return op, fmt.Errorf("partition %d returned nothing at offset %d, before its end", op.Part, ask.From)
		}
		op.Node, op.Msgs, ask.Bytes = got.Node, append(op.Msgs, c.own(got.Msgs)...), 0
		if ask.From >= min(end, got.HW) || op.F == histories.Poll && len(op.Msgs) > 0 {
			break
		}
	}
	if op.F == histories.Final {
		op.HW = max(op.From, op.Start)
		if n := len(op.Msgs); n > 0 {
			op.HW = op.Msgs[n-1].Offset + 1
		}
	}
	return op, nil
}

// doubt refuses a final read that ends before the latest acknowledgement while replicas are
// missing. A leader without them may hold messages that it cannot show as committed. They are not
// lost.
func (c *client) doubt(got *histories.Op) error {
	c.mu.Lock()
	acked := c.acked[got.Part]
	c.mu.Unlock()
	if got.HW < acked && !c.watch.whole(got.Part) {
		return fmt.Errorf("partition %d ends at offset %d, before its latest acknowledgement, and some of its replicas are missing", got.Part, got.HW)
	}
	return nil
}
