package etcd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/wire"
	"github.com/assay-project/assay/histories"
)

// With consistency=watch, the offset of a message is the revision that wrote it, as the resource
// version is in Kubernetes. So offsets have gaps, and a poll is a watch from its offset. The key of
// a message has its value. Each send also writes endKey, whose revision gives the end.

// watchTime is how long a poll waits for an event.
const watchTime = time.Second

// sendRevisions writes each message in a transaction of its own, so that it has its own revision.
func (c *client) sendRevisions(ctx context.Context, op *histories.Op) error {
	for i, value := range op.Sent() {
		o, err := c.conn.txn(ctx, transaction{then: []object{
			put(messageKey(op.Part, value), wire.Payload(value, op.Bytes)), put(endKey(op.Part), nil),
		}})
		switch {
		case err != nil && i > 0: // not wrapped: a refusal does not undo the first messages
			return fmt.Errorf("after %d messages of the batch: %s", i, err.Error())
		case err != nil:
			return err
		case len(op.Msgs) == 0:
			op.Offset = o.Header.Revision
		default:
			op.Msgs[i].Offset = o.Header.Revision
		}
	}
	return nil
}

// readRevisions reads the end of a partition and some of its messages, at one revision.
func (c *client) readRevisions(ctx context.Context, op *histories.Op, alone bool) error {
	o, err := c.conn.txn(ctx, transaction{alone: alone, then: []object{get(endKey(op.Part), "", alone), {"request_range": object{
		"key": []byte(messageKey(op.Part, 0)), "range_end": []byte(endKey(op.Part)), "serializable": alone,
		"min_mod_revision": op.From, "sort_target": "MOD", "sort_order": "ASCEND", "limit": finalMessages,
	}}}})
	if err != nil {
		return err
	}
	op.HW = 0
	for _, p := range o.Responses[0].Range.Kvs {
		op.HW = p.Revision + 1
	}
	for _, p := range o.Responses[1].Range.Kvs {
		op.Msgs = append(op.Msgs, histories.Message{Offset: p.Revision, Value: wire.Value(p.Value)})
	}
	return nil
}

// watched is one line of the answer to a watch.
type watched struct {
	Result struct {
		Created, Canceled bool
		Reason            string `json:"cancel_reason"`
		Events            []struct{ Kv pair }
	}
	Error *refusal
}

// watch returns the first events of a watch, whatever their revisions: the checkers judge them. It
// states no end. Only closing its connection ends a watch, so each has one of its own. A reader
// thus continues on another member, which may not have reached its revision.
func (c *client) watch(ctx context.Context, op *histories.Op) error {
	ctx, cancel := context.WithTimeout(ctx, watchTime)
	defer cancel()
	to, err := c.connect(ctx, c.dial, c.orNext(harness.NodeID(op.Node)))
	if err != nil {
		return wire.NotApplied(err)
	}
	defer to.Close()
	op.Node = string(to.node)
	created := false
	err = to.post(ctx, "watch", object{"create_request": object{
		"key": []byte(messageKey(op.Part, 0)), "range_end": []byte(endKey(op.Part)),
		"start_revision": max(op.From, 1), // 0 would mean "from now on"
	}}, false, func(answer io.Reader) error {
		for lines := json.NewDecoder(answer); len(op.Msgs) == 0; {
			var w watched
			switch err := lines.Decode(&w); {
			case err != nil:
				return err
			case w.Error != nil:
				return w.Error
			case w.Result.Canceled:
				return fmt.Errorf("the watch was canceled: %s", cmp.Or(w.Result.Reason, "no reason given"))
			}
			created = created || w.Result.Created
			for _, e := range w.Result.Events {
				op.Msgs = append(op.Msgs, histories.Message{Offset: e.Kv.Revision, Value: wire.Value(e.Kv.Value)})
			}
		}
		return nil
	})
	if created && errors.Is(err, context.DeadlineExceeded) {
		return nil // nothing was written meanwhile
	}
	return err
}
