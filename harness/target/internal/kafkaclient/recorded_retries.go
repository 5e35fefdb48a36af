package kafkaclient

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/internal/extraops"
	"github.com/assay-project/assay/histories"
)

// This file records the deliberate retries of acknowledged batches as operations.

// recordRetry records the invocation of a retry of d. The returned function records its completion,
// given the response to the Produce request.
func (c *Client) recordRetry(ctx context.Context, d *duplicate, r route) (complete func(kmsg.Response, error)) {
	op := d.newOp(histories.Retry, NodeName(r.leader))
	op.Value = d.firstValue
	recorder, dialect := extraops.From(ctx), c.cfg.Dialect
	op = recorder.Invoke(op)
	return func(resp kmsg.Response, err error) {
		if err == nil {
			op.Offset, err = dialect.ackedOffset(resp.(*kmsg.ProduceResponse), r)
		}
		recorder.Complete(withOutcome(op, err))
	}
}

// recordPoll performs and records a poll of d's first message from a node.
func (c *Client) recordPoll(ctx context.Context, d *duplicate, n harness.NodeID) []histories.Message {
	op := d.newOp(histories.Poll, n)
	op.Bytes = 1
	recorder := extraops.From(ctx)
	op = recorder.Invoke(op)
	got, err := c.Invoke(ctx, op)
	if err != nil {
		got = op
	}
	recorder.Complete(withOutcome(got, err))
	return got.Msgs
}

func (d *duplicate) newOp(f string, n harness.NodeID) histories.Op {
	op := histories.New(histories.Invoke, 0, f)
	op.Node = string(n)
	op.Topic = d.topic
	op.Part = d.part
	op.From = d.baseOffset
	return op
}

// ackedOffset returns the offset at which a response acknowledges a partition's batch.
func (d *Dialect) ackedOffset(resp *kmsg.ProduceResponse, r route) (int64, error) {
	part := findPartitionResponse(resp, r)
	if part == nil {
		return histories.Unset, errResponseMismatch
	}
	if err := d.classify(part.ErrorCode, part.ErrorMessage, part.BaseOffset); err != nil {
		return histories.Unset, err
	}
	return part.BaseOffset, nil
}

// withOutcome returns the completion of an op that ended with err.
func withOutcome(op histories.Op, err error) histories.Op {
	switch {
	case err == nil:
		op.Type = histories.OK
		return op
	case op.F == histories.Poll, errors.Is(err, harness.ErrNotApplied):
		op.Type = histories.Fail
	default:
		op.Type = histories.Info
	}
	op.Err, op.Code = err.Error(), harness.CodeOf(err)
	return op
}
