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

// baseOffsets holds the log end offset of each partition of the user's topic before the run. It is
// nil for a fresh topic, which has no other producers, so any message that the run has not sent is
// an anomaly.
type baseOffsets []int64

func (b baseOffsets) forPartition(part int32) int64 {
	if int(part) >= len(b) {
		return 0
	}
	return b[part]
}

// sendTracker records the sent values and acknowledged offsets of all clients of a run.
type sendTracker struct {
	baseOffsets baseOffsets
	monitor     *monitor

	mu       sync.Mutex      // guards the fields below; held only briefly
	sent     valueSet        // tracked only if baseOffsets is set
	ackedEnd map[int32]int64 // by partition: the offset after the latest acknowledgement
}

func newSendTracker(bases []int64, m *monitor) *sendTracker {
	return &sendTracker{baseOffsets: bases, monitor: m, ackedEnd: make(map[int32]int64)}
}

// filterOwn removes the messages that this run has not sent.
func (t *sendTracker) filterOwn(msgs []histories.Message) []histories.Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(msgs, func(msg histories.Message) bool { return !t.sent.has(msg.Value) })
}

// client wraps a target's client. It hides the messages of other producers, and fails reads that
// would blame the cluster for an operator's action, such as stopping replicas.
type client struct {
	harness.Client
	*sendTracker
	observer *observer
}

// Invoke executes one workload operation, whose type is op.F. A poll is a consumer's fetch during
// the run. A final read fetches a partition after the workload, to find out which messages
// survived. It implements harness.Client.
func (c *client) Invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	switch op.F {
	case histories.Send:
		return c.send(ctx, op)
	case histories.Poll, histories.Final:
		read := c.read
		if c.baseOffsets != nil {
			read = c.readOwnMessages
		}
		resp, err := read(ctx, op)
		if err != nil && c.monitor.isConfirmedMissing(op.Part) {
			return completeMissingTopicRead(op, err)
		}
		if err == nil && op.F == histories.Final {
			err = c.checkFinalRead(&resp)
		}
		return resp, err
	}
	return c.Client.Invoke(ctx, op)
}

// completeMissingTopicRead completes a read that failed because its partition no longer exists. A
// final read succeeds, because such a partition is known to have no messages.
func completeMissingTopicRead(op histories.Op, err error) (histories.Op, error) {
	if op.F != histories.Final {
		return op, harness.WithCode(err, histories.CodeTopicGone)
	}
	op.HW = op.From
	if op.ReadCommitted {
		op.LSO = op.From
	}
	return op, nil
}

// send produces op's messages, and records their values and acknowledged offsets.
func (c *client) send(ctx context.Context, op histories.Op) (histories.Op, error) {
	values := op.Sent()
	c.mu.Lock()
	before := c.ackedEnd[op.Part]
	if c.baseOffsets != nil {
		for _, v := range values {
			c.sent.add(v)
		}
	}
	c.mu.Unlock()
	resp, err := c.Client.Invoke(ctx, op)
	first := resp.Offset
	if len(resp.Msgs) > 0 {
		first = resp.Msgs[0].Offset
	}
	if err != nil && !errors.Is(err, harness.ErrWeak) || first == histories.Unset {
		return resp, err
	}
	c.monitor.clearAbsence(op.Part)
	if base := c.baseOffsets.forPartition(op.Part); c.baseOffsets != nil && first < base {
		return resp, fmt.Errorf("stored at offset %d, though the partition ended at %d before the run", first, base)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	end := first + int64(len(values))
	if current := c.ackedEnd[op.Part]; current != before { // a concurrent send was acknowledged, possibly at a higher offset
		end = max(end, current)
	}
	c.ackedEnd[op.Part] = end
	return resp, err
}

// read reads once, and reports the log start offset to the observer.
func (c *client) read(ctx context.Context, op histories.Op) (histories.Op, error) {
	resp, err := c.Client.Invoke(ctx, op)
	if err == nil {
		c.observer.observeLogStartOffset(ctx, op.Part, resp.Start)
	}
	return resp, err
}

// readOwnMessages skips the messages of other producers. A poll reads until it finds a message of
// this run, and a final read continues to the high watermark. The partition's high watermark also
// covers other producers' messages, so a poll reports none, and a final read reports the offset
// after the run's last message.
func (c *client) readOwnMessages(ctx context.Context, op histories.Op) (histories.Op, error) {
	base, end := c.baseOffsets.forPartition(op.Part), int64(histories.Unset)
	req := op
	for req.From = max(op.From, base); ; {
		resp, err := c.read(ctx, req)
		if op.F == histories.Final && req.From == base && harness.CodeOf(err) == histories.CodePastEnd {
			break // the partition is shorter than before the run, so it has none of the run's offsets
		}
		if err != nil {
			return op, err
		}
		if end == histories.Unset {
			end = resp.HW // stop at the first high watermark, because other producers keep writing
		}
		if resp.Start > req.From { // all messages read so far have been removed
			req.From, op.Start, op.Msgs = resp.Start, resp.Start, nil
		}
		if resp.Next > req.From { // past transaction markers
			req.From = resp.Next
		} else if n := len(resp.Msgs); n > 0 {
			req.From = resp.Msgs[n-1].Offset + 1
		} else if req.From < min(end, resp.HW) {
			return op, fmt.Errorf("partition %d returned nothing at offset %d, before its end", op.Part, req.From)
		}
		op.Node, op.Msgs, req.Bytes = resp.Node, append(op.Msgs, c.filterOwn(resp.Msgs)...), 0
		if req.From >= min(end, resp.HW) || op.F == histories.Poll && len(op.Msgs) > 0 {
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

// checkFinalRead rejects a final read whose high watermark is below the latest acknowledged offset
// while the partition is under-replicated. The leader may then hold messages that it cannot expose
// as committed yet, and these are not lost.
func (c *client) checkFinalRead(resp *histories.Op) error {
	c.mu.Lock()
	acked := c.ackedEnd[resp.Part]
	c.mu.Unlock()
	if resp.HW < acked && !c.monitor.isFullyReplicated(resp.Part) {
		return fmt.Errorf("partition %d ends at offset %d, before its latest acknowledgement, and some of its replicas are missing", resp.Part, resp.HW)
	}
	return nil
}
