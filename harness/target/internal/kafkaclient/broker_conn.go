package kafkaclient

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Versions of the requests that are sent on a brokerConn. Produce and Fetch identify a topic by id,
// so that a delayed request cannot reach a recreated topic of the same name. Older brokers get the
// topic name instead: Kafka supports Produce 13 only since 4.1. For them, Topics.Rename provides
// the same protection.
const (
	produceVersion       = 13
	fetchVersion         = 13
	listOffsetsVersion   = 7
	deleteRecordsVersion = 2
	metadataVersion      = 12
)

// maxResponseBytes limits the memory that a corrupt length field can make the client allocate.
const maxResponseBytes = 64 << 20

// maxIdleBytes bounds the response buffer that a connection to a third-party broker reuses. A run
// has a connection for each pair of client and broker.
const maxIdleBytes = 32 << 10

// brokerConn is a pipelined connection to one broker: requests are written without waiting for
// earlier responses. The broker appends batches and responds in request order
// (broker/kafka.Partition.Append). Unlike kgo, a brokerConn never retries a request, and reports
// whether any byte of it was written. It also wakes fewer goroutines, which makes simulations
// cheaper.
type brokerConn struct {
	nc        net.Conn
	versions  Versions // the broker's versions; nil if they were not negotiated
	formatter *kmsg.RequestFormatter
	// lingering is a Produce request that is waiting for more batches. It is guarded by the
	// sendLock of the connection's producer.
	lingering *pendingRequest
	// duplicate is an already acknowledged batch that may be resent on this connection, to test the
	// broker's deduplication. The same sendLock guards it.
	duplicate *duplicate
	writeBuf  []byte // reused by write, whose calls are serialized

	mu                sync.Mutex        // guards the fields below; never held while blocking
	inFlight          []*pendingRequest // requests that await a response, oldest first
	nextCorrelationID int32
	closeErr          error // why the connection was closed; nil while it is open
}

// pendingRequest tracks a request until it gets a response or fails.
type pendingRequest struct {
	correlationID int32
	req           kmsg.Request // nil once it is written
	// resp holds the response once done is closed, if err is nil. Its byte slices are valid only
	// until the connection's next response, so Fetch requests must not be pipelined.
	resp kmsg.Response
	err  error
	done chan struct{} // closed by complete
	// onComplete, if set, receives resp and err before done is closed.
	onComplete func(kmsg.Response, error)
}

func newPendingRequest(req kmsg.Request) *pendingRequest {
	return &pendingRequest{req: req, resp: req.ResponseKind(), done: make(chan struct{})}
}

func (r *pendingRequest) complete(err error) {
	r.err = err
	if r.onComplete != nil {
		r.onComplete(r.resp, err)
	}
	close(r.done)
}

// errNotWritten means that a request failed before any of its bytes were written.
var errNotWritten = errors.New("nothing was sent")

// newBrokerConn takes ownership of an open connection and starts to read responses from it.
func newBrokerConn(nc net.Conn, versions Versions) *brokerConn {
	c := &brokerConn{nc: nc, versions: versions, formatter: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))}
	go c.readLoop()
	return c
}

// write sends a request, unless ctx has ended. Calls must be serialized. After any error other than
// errNotWritten, the request may have reached the broker.
func (c *brokerConn) write(ctx context.Context, req kmsg.Request) (*pendingRequest, error) {
	return c.writePending(ctx, newPendingRequest(req))
}

// writePending is like write, for a request that other goroutines may already be awaiting. They
// receive any error too.
func (c *brokerConn) writePending(ctx context.Context, pending *pendingRequest) (*pendingRequest, error) {
	req := pending.req
	pending.req = nil
	versionErr := c.versions.downgrade(req)
	pending.resp.SetVersion(req.GetVersion())
	c.mu.Lock()
	if err := errors.Join(c.closeErr, ctx.Err(), versionErr); err != nil {
		c.mu.Unlock()
		pending.complete(err)
		return nil, fmt.Errorf("%w: %w", errNotWritten, err)
	}
	pending.correlationID = c.nextCorrelationID
	c.nextCorrelationID++
	if produce, ok := req.(*kmsg.ProduceRequest); !ok || produce.Acks != 0 { // acks=0 gets no response
		c.inFlight = append(c.inFlight, pending)
	}
	c.mu.Unlock()
	c.writeBuf = c.formatter.AppendRequest(c.writeBuf[:0], req, pending.correlationID)
	n := 0
	deadline, _ := ctx.Deadline()
	err := c.nc.SetWriteDeadline(deadline)
	if err == nil {
		n, err = c.nc.Write(c.writeBuf)
	}
	if err == nil {
		return pending, nil
	}
	c.close(err)
	if n == 0 {
		return nil, fmt.Errorf("%w: %w", errNotWritten, err)
	}
	return nil, err
}

// await waits for the response to a request. If timeout fires or ctx ends first, it closes the
// connection, as a real client does after a request timeout.
func (c *brokerConn) await(ctx context.Context, pending *pendingRequest, timeout <-chan time.Time) (kmsg.Response, error) {
	cause := context.DeadlineExceeded
	select {
	case <-pending.done:
		return pending.resp, pending.err
	case <-ctx.Done():
		cause = ctx.Err()
	case <-timeout:
	}
	c.close(fmt.Errorf("the connection was closed because a request got no response: %w", cause))
	return nil, fmt.Errorf("no response: %w", cause)
}

// close closes the connection and fails all in-flight requests.
func (c *brokerConn) close(cause error) {
	c.mu.Lock()
	lost := c.inFlight
	c.inFlight = nil
	if c.closeErr == nil {
		c.closeErr = cause
	}
	c.mu.Unlock()
	_ = c.nc.Close()
	for _, pending := range lost {
		pending.complete(cause)
	}
}

// isOpen reports whether requests can be written. It returns false for a nil connection.
func (c *brokerConn) isOpen() bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closeErr == nil
}

// hasInFlight reports whether a request is in flight.
func (c *brokerConn) hasInFlight() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.inFlight) > 0
}

// readLoop delivers responses to the pending requests until the connection is closed.
func (c *brokerConn) readLoop() {
	r := bufio.NewReader(c.nc)
	var head [8]byte // length, correlation id
	var body []byte
	for {
		pending, size, err := c.readHeader(r, &head)
		if err == nil {
			body = slices.Grow(body[:0], size)[:size]
			if _, err = io.ReadFull(r, body); err == nil {
				err = decodeResponse(pending.resp, body)
			}
		}
		if c.versions != nil && cap(body) > maxIdleBytes {
			body = nil
		}
		if err != nil {
			err = fmt.Errorf("the connection was lost: %w", err)
			c.close(err)
		}
		if pending != nil {
			pending.complete(err)
		}
		if err != nil {
			return
		}
	}
}

// decodeResponse decodes the bytes after the correlation id. In flexible versions, they start with
// the number of tagged fields in the header.
func decodeResponse(resp kmsg.Response, body []byte) error {
	if !resp.IsFlexible() || resp.Key() == kmsg.ApiVersions.Int16() { // the ApiVersions header is never flexible
		return resp.ReadFrom(body)
	}
	if len(body) == 0 || body[0] != 0 {
		return errors.New("invalid tagged fields in the response header")
	}
	return resp.ReadFrom(body[1:])
}

// readHeader reads the fixed header of a response, which must belong to the oldest in-flight
// request. It returns that request and the size of the response body.
func (c *brokerConn) readHeader(r io.Reader, head *[8]byte) (pending *pendingRequest, size int, err error) {
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, 0, err
	}
	size, id := int(int32(binary.BigEndian.Uint32(head[:])))-4, int32(binary.BigEndian.Uint32(head[4:]))
	if size < 0 || size > maxResponseBytes {
		return nil, 0, fmt.Errorf("invalid response of %d bytes", size)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.inFlight) == 0 || c.inFlight[0].correlationID != id {
		return nil, 0, fmt.Errorf("out-of-order response to request %d", id)
	}
	pending = c.inFlight[0]
	c.inFlight = slices.Delete(c.inFlight, 0, 1)
	return pending, size, nil
}
