package redis

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/wire"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/payload"
)

// The maximum number of messages per poll, and per request of a final read or replica scan. A final
// read consumes a whole partition after the faults are healed, and a scan reads one node's replica.
const maxPollMessages, maxFinalReadMessages = 20, 1000

// waitTimeout is the timeout of WAIT and WAITAOF. With appendfsync=everysec, Redis calls fsync once
// per second.
const waitTimeout = 2 * time.Second

// Lua scripts, which Redis runs atomically.
const (
	casScript  = `if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end redis.call('SET', KEYS[1], ARGV[2]) return 1`
	readScript = `return {redis.call('LLEN', KEYS[1]), redis.call('LRANGE', KEYS[1], ARGV[1], ARGV[2])}`
)

// client executes the operations of one process (a logical client, as in Jepsen) over one
// connection. It never retries a command.
type client struct {
	*system
	dial target.DialFunc
	conn *conn // nil if not connected
}

// Close closes the client's connection.
func (c *client) Close() error {
	if c.conn == nil {
		return nil
	}
	defer func() { c.conn = nil }()
	return c.conn.Close()
}

// Invoke performs one log, queue or register operation, for harness.Client. It gets the current
// master from the admin client, as real clients do from Sentinel.
func (c *client) Invoke(ctx context.Context, op histories.Op) (_ histories.Op, err error) {
	n, _ := c.currentMaster()
	if op.F == histories.Scan {
		n = harness.NodeID(op.Node)
	}
	if c.conn == nil || c.conn.node != n {
		_ = c.Close()
		if c.conn, err = c.connect(ctx, c.dial, n); err != nil {
			return op, wire.NotApplied(err)
		}
	}
	op.Node = string(n)
	if err = c.execute(ctx, &op); err != nil && !errors.Is(err, errCASMismatch) || ctx.Err() != nil {
		_ = c.Close()
	}
	return op, err
}

var errCASMismatch = harness.WithCode(errors.New("the register has a different value"), histories.CodeMismatch)

func (c *client) execute(ctx context.Context, op *histories.Op) (err error) {
	list, register := "list:"+strconv.Itoa(int(op.Part)), "register:"+strconv.FormatInt(op.Key, 10)
	var r reply
	switch op.F {
	case histories.Poll:
		return c.read(ctx, op, list, maxPollMessages)
	case histories.Final, histories.Scan:
		return c.read(ctx, op, list, maxFinalReadMessages)
	case histories.Get:
		r, err = c.conn.do(ctx, "GET", register)
		if err == nil {
			setValue(op, r)
		}
		return err
	case histories.Send, histories.Enqueue:
		args := []any{"RPUSH", list}
		if c.useStreams {
			args = []any{"EVAL", addScript, 1, list}
		}
		for _, value := range op.Sent() {
			args = append(args, payload.Encode(value, op.Bytes))
		}
		if r, err = c.conn.do(ctx, args...); err == nil && op.F == histories.Send {
			op.StoredAt(r.number - int64(len(op.Sent())))
		}
	case histories.Dequeue:
		return c.dequeue(ctx, op, list)
	case histories.Put:
		_, err = c.conn.do(ctx, "SET", register, payload.Encode(op.Value, 0))
	case histories.CAS:
		r, err = c.conn.do(ctx, "EVAL", casScript, 1, register, payload.Encode(op.From, 0), payload.Encode(op.Value, 0))
		switch {
		case err != nil:
		case !r.isNumber:
			return fmt.Errorf("unexpected response to a compare-and-set: %s", histories.Quote(r.raw()))
		case r.number == 0:
			return wire.NotApplied(errCASMismatch)
		}
	default:
		return wire.NotApplied(fmt.Errorf("unknown operation %q", op.F))
	}
	if serverErr, ok := errors.AsType[serverError](err); ok && serverErr.isRejectedBeforeExecution() {
		return wire.NotApplied(err)
	}
	if err != nil {
		return err
	}
	return c.awaitDurability(ctx)
}

// dequeue moves the first message to the end of the list, and then removes it. An LPOP whose
// response is lost could have removed any message, which would mask that message's loss. With two
// steps, the client sees every message before it is removed.
func (c *client) dequeue(ctx context.Context, op *histories.Op, list string) error {
	return target.Dequeue(ctx, op, func() (*target.Delivery, error) {
		got, err := c.conn.do(ctx, "LMOVE", list, list, "LEFT", "RIGHT")
		if err != nil || got.null {
			return nil, err
		}
		return &target.Delivery{Payload: got.raw(), Ack: func() error { return c.remove(ctx, list, got.raw()) }}, nil
	})
}

// remove removes a message from a list.
func (c *client) remove(ctx context.Context, list string, message []byte) error {
	removed, err := c.conn.do(ctx, "LREM", list, -1, message)
	switch {
	case err != nil:
		return fmt.Errorf("LREM: %w", err)
	case removed.number == 0:
		return wire.NotApplied(errors.New("another client has taken the message"))
	}
	return c.awaitDurability(ctx)
}

// setValue records the result of a get.
func setValue(op *histories.Op, r reply) {
	op.Value = histories.Unset
	if !r.null {
		op.SetValue(payload.Decode(r.text), r.raw())
	}
}

// awaitDurability waits until the last write is replicated and fsynced as the wait and waitaof
// options require. The master has already applied the write, so any error here is a weak
// acknowledgment (harness.ErrWeak).
func (c *client) awaitDurability(ctx context.Context) error {
	if c.waitReplicas > 0 {
		r, err := c.conn.do(ctx, "WAIT", c.waitReplicas, waitTimeout.Milliseconds())
		if err == nil && r.number < c.waitReplicas {
			err = fmt.Errorf("%d of %d replicas have it", r.number, c.waitReplicas)
		}
		if err != nil {
			return fmt.Errorf("%w: WAIT: %w", harness.ErrWeak, err)
		}
	}
	if c.waitAOFNodes > 0 {
		r, err := c.conn.do(ctx, "WAITAOF", 1, c.waitAOFNodes-1, waitTimeout.Milliseconds())
		if err == nil && (len(r.list) != 2 || r.list[0].number < 1 || r.list[1].number < c.waitAOFNodes-1) {
			err = fmt.Errorf("fewer than %d nodes have synced it", c.waitAOFNodes)
		}
		if err != nil {
			return fmt.Errorf("%w: WAITAOF: %w", harness.ErrWeak, err)
		}
	}
	return nil
}

// read atomically reads the length of a list and up to limit of its messages.
func (c *client) read(ctx context.Context, op *histories.Op, list string, limit int64) error {
	if c.useStreams {
		return c.readStream(ctx, op, list, limit)
	}
	r, err := c.conn.do(ctx, "EVAL", readScript, 1, list, op.From, op.From+limit-1)
	if err != nil {
		return err
	}
	if len(r.list) != 2 {
		return fmt.Errorf("%d responses to 2 commands", len(r.list))
	}
	op.HW = r.list[0].number
	for i, item := range r.list[1].list {
		op.AddMessage(op.From+int64(i), payload.Decode(item.text), item.text)
	}
	return nil
}
