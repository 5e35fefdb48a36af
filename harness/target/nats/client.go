package nats

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/internal/pinned"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/wire"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/payload"
)

// recheckDelay is how long a stream or message must remain missing before it counts as lost.
const recheckDelay = 2 * time.Second

// idleTimeout is how long a client may be idle before it moves to the next server. Otherwise
// standby clients would accumulate on the servers that had no fault.
const idleTimeout = 3 * time.Second

// client executes the operations of one process (a logical client, as in Jepsen) over one
// connection. It never retries a failed request.
type client struct {
	*system
	dial     target.DialFunc
	conn     *conn // nil if not connected
	node     harness.NodeID
	lastUsed time.Time // when the last op started
}

// Close closes the client's connection.
func (c *client) Close() error {
	if c.conn == nil {
		return nil
	}
	defer func() { c.conn = nil }()
	return c.conn.Close()
}

// Invoke performs one log, queue or register operation, for harness.Client.
func (c *client) Invoke(ctx context.Context, op histories.Op) (_ histories.Op, err error) {
	if time.Since(c.lastUsed) > idleTimeout {
		_ = c.Close()
	}
	c.lastUsed = time.Now()
	if err = c.ensureConnected(ctx, &op); err != nil {
		return op, wire.NotApplied(err)
	}
	if err = c.execute(ctx, &op); c.treatMissingStreamAsEmpty(ctx, &op, err) {
		err = nil
	}
	// Any server forwards requests to the leader, so the connection does not identify the node that
	// served a request.
	if op.Node == "" && (err != nil || len(c.nodes) == 1) {
		op.Node = string(c.node)
	}
	// After an error response the connection is still usable, but its server may be partitioned
	// from the leader.
	if err != nil && !errors.Is(err, errCASMismatch) || ctx.Err() != nil {
		_ = c.Close()
	}
	return op, err
}

// ensureConnected opens a connection if there is none. An interim scan (a replica scan during the
// run) connects to the scanned node, because any other node may be partitioned from it. A script's op
// connects to the node that it names.
func (c *client) ensureConnected(ctx context.Context, op *histories.Op) (err error) {
	switch {
	case c.conn != nil:
	case op.IsInterimScan(), pinned.Is(ctx) && op.Node != "":
		c.node = harness.NodeID(op.Node)
		c.conn, err = c.connect(ctx, c.dial, c.node)
	default:
		c.conn, c.node, err = c.connectAny(ctx, c.dial)
	}
	return err
}

// treatMissingStreamAsEmpty reports whether a read failed because its stream no longer exists. If
// so, it turns op into a read of an empty stream, so that the checkers see the loss. It queries the
// stream twice, because a new metadata leader may not have applied its log yet.
func (c *client) treatMissingStreamAsEmpty(ctx context.Context, op *histories.Op, err error) bool {
	switch {
	case op.F == histories.Dequeue && errors.Is(err, errNoResponders) && errors.Is(err, harness.ErrNotApplied):
		_, err = c.conn.fetchStreamInfo(ctx, c.streamName(op.Part))
	case op.IsInterimScan(), op.F != histories.Final && op.F != histories.Scan && op.F != histories.Get:
		return false
	}
	if apiErrorCode(err) != codeNoStream || !harness.Sleep(ctx, recheckDelay) {
		return false
	}
	if _, err = c.conn.fetchStreamInfo(ctx, c.streamName(op.Part)); apiErrorCode(err) != codeNoStream {
		return false
	}
	if op.F == histories.Final || op.F == histories.Scan {
		op.HW = 0
	} else {
		op.Value = histories.Unset
	}
	return true
}

func (c *client) execute(ctx context.Context, op *histories.Op) error {
	switch op.F {
	case histories.Send, histories.Enqueue:
		return c.send(ctx, op)
	case histories.Poll:
		ctx, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		return c.read(ctx, op, maxPollMessages)
	case histories.Final:
		return c.readFinal(ctx, op)
	case histories.Scan:
		return c.scan(ctx, op)
	case histories.Dequeue:
		return c.dequeue(ctx, op)
	case histories.Get:
		m, err := c.getLastMsg(ctx, op)
		op.SetValue(m.value(), m.Data)
		return err
	case histories.Put:
		return c.put(ctx, op)
	case histories.CAS:
		return c.compareAndSwap(ctx, op)
	}
	return wire.NotApplied(fmt.Errorf("unknown operation %q", op.F))
}

// publishAndAwaitAck publishes a message to a stream, and returns its sequence number.
func (c *client) publishAndAwaitAck(ctx context.Context, r request) (int64, error) {
	var ack struct{ Seq int64 }
	err := c.conn.request(ctx, r, &ack)
	switch code := apiErrorCode(err); {
	case errors.Is(err, errNoResponders), code == codeMessageTooLarge, code == codeStreamSealed, code == codeTooManyRequests, code == codeWrongLastSeq, code == codeWrongLastSeqInFlight:
		return 0, wire.NotApplied(err)
	case err != nil: // the followers may have the message even if the leader failed to store it
		return 0, err
	case ack.Seq < 1:
		return 0, errors.New("an acknowledgement without a sequence number")
	}
	return ack.Seq, nil
}

// send appends a message. Sequence numbers start at 1, and offsets at 0.
func (c *client) send(ctx context.Context, op *histories.Op) error {
	if len(op.Msgs) > 0 {
		return wire.NotApplied(errors.New("a publish must have exactly one message"))
	}
	r := request{subject: c.streamName(op.Part), data: payload.Encode(op.Value, op.Bytes)}
	if op.F == histories.Send {
		r.header = headersOf(op.Value)
	}
	seq, err := c.publishAndAwaitAck(ctx, r)
	if err == nil && op.F == histories.Send {
		op.StoredAt(seq - 1)
		c.maybeResend(ctx, r.subject, op.Value, seq)
	}
	return err
}

// storedMsg is a message in a stream. The zero value means that there is no message.
type storedMsg struct {
	Seq    int64
	Header []byte `json:"hdrs"`
	Data   []byte
}

func (m *storedMsg) value() int64 {
	if m.Seq == 0 {
		return histories.Unset
	}
	return payload.Decode(m.Data)
}

// dequeue pulls a message, acknowledges it, and waits for the server to confirm the acknowledgment.
func (c *client) dequeue(ctx context.Context, op *histories.Op) error {
	start := time.Now()
	return target.Dequeue(ctx, op, func() (*target.Delivery, error) {
		got, err := c.conn.pull(ctx, c.streamName(op.Part), queueConsumer, 1)
		if err != nil || len(got) == 0 {
			return nil, err
		}
		return &target.Delivery{Payload: got[0].data, Ack: func() error {
			err := c.conn.request(ctx, request{subject: got[0].reply, data: []byte("+ACK")}, nil)
			if err == nil && time.Since(start) >= ackWait {
				return errors.New("acknowledged after ack_wait, so it may have been redelivered to another client")
			}
			return err
		}}, nil
	})
}

// registerSubject returns the subject of a register. Its last message is the value, as in a KV
// bucket.
func (c *client) registerSubject(op *histories.Op) string {
	return c.streamName(op.Part) + "." + strconv.FormatInt(op.Key, 10)
}

// getLastMsg asks the leader for the last message of a register.
func (c *client) getLastMsg(ctx context.Context, op *histories.Op) (storedMsg, error) {
	var resp struct{ Message storedMsg }
	err := c.conn.request(ctx, apiRequest("STREAM.MSG.GET."+c.streamName(op.Part),
		map[string]any{"last_by_subj": c.registerSubject(op)}), &resp)
	if apiErrorCode(err) == codeNoMessage {
		err = nil
	}
	return resp.Message, err
}

// put writes a register. With put=create, it first tries to create the register, and overwrites it
// if it exists. With put=update, it reads the register first, and the write is rejected if the
// register has changed since.
func (c *client) put(ctx context.Context, op *histories.Op) error {
	switch c.putMode {
	case putUpdate:
		m, err := c.getLastMsg(ctx, op)
		if err != nil {
			return wire.NotApplied(err)
		}
		return c.putIfLastSeq(ctx, op, m.Seq)
	case putCreate:
		if err := c.putIfLastSeq(ctx, op, 0); apiErrorCode(err) != codeWrongLastSeq {
			return err
		}
	}
	_, err := c.publishAndAwaitAck(ctx, request{subject: c.registerSubject(op), data: payload.Encode(op.Value, op.Bytes)})
	return err
}

// putIfLastSeq writes a register only if its last message has the sequence number lastSeq. A
// lastSeq of 0 requires that the register has no message.
func (c *client) putIfLastSeq(ctx context.Context, op *histories.Op, lastSeq int64) error {
	expected := "Nats-Expected-Last-Subject-Sequence: " + strconv.FormatInt(lastSeq, 10)
	_, err := c.publishAndAwaitAck(ctx, request{
		subject: c.registerSubject(op),
		header:  expected,
		data:    payload.Encode(op.Value, op.Bytes),
	})
	return err
}

var errCASMismatch = harness.WithCode(errors.New("the register has a different value"), histories.CodeMismatch)

// compareAndSwap reads a register and, if it has the expected value, writes it unless it has
// changed since, like a KV bucket's Update. Only the read can show a mismatch: the server also rejects
// the expected sequence number while another write is in flight.
func (c *client) compareAndSwap(ctx context.Context, op *histories.Op) error {
	m, err := c.getLastMsg(ctx, op)
	if err == nil && m.value() != op.From {
		err = errCASMismatch
	}
	if err != nil {
		return wire.NotApplied(err)
	}
	return c.putIfLastSeq(ctx, op, m.Seq)
}
