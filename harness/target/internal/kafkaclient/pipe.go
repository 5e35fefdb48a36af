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

// Versions of the requests that go over pipes. Produce and Fetch name a topic by its id, so that a
// late request cannot reach another topic that has got the name. A broker with older versions gets
// the name: Kafka has Produce 13 only from 4.1 on. Topics.Rename closes that gap.
const (
	produceVersion  = 13
	fetchVersion    = 13
	listVersion     = 7
	trimVersion     = 2
	metadataVersion = 12
)

// maxAnswerBytes bounds what a damaged length can make the client allocate.
const maxAnswerBytes = 64 << 20

// maxIdleBytes bounds the response buffer that a connection to a third-party broker reuses. A run
// has a connection for each pair of client and broker.
const maxIdleBytes = 32 << 10

// pipe is a connection to one broker. Requests are written one after the other, without waiting for
// answers. The broker stores batches in that order, and answers in that order
// (broker/kafka.Partition.Append). Unlike kgo, a pipe never repeats a request, and knows whether a
// byte of it was written. It also wakes fewer goroutines, which makes a simulation cheaper.
type pipe struct {
	nc     net.Conn
	newest Versions // nil: those above
	format *kmsg.RequestFormatter
	// held is a Produce that waits for more batches. The turn of the pipe's producer guards it.
	held *flight
	// duplicate is a batch that may be resent on this connection. The same turn guards it.
	duplicate *duplicate
	out       []byte // memory for requests; only for the caller of write whose turn it is

	mu      sync.Mutex // guards the rest; held for its access only
	waiting []*flight  // written and not answered, in order
	next    int32      // correlation id
	over    error      // why nothing can be written any more; nil: it can
}

// flight is a request on its way.
type flight struct {
	id  int32
	req kmsg.Request // nil once it is written
	// resp is the answer, once it is done without an error. Its byte slices are valid until the
	// pipe's next answer, so only a pipe with one request at a time can fetch.
	resp kmsg.Response
	err  error
	done chan struct{} // closed by end
}

func newFlight(req kmsg.Request) *flight {
	return &flight{req: req, resp: req.ResponseKind(), done: make(chan struct{})}
}

func (f *flight) end(err error) {
	f.err = err
	close(f.done)
}

// errNotWritten is wrapped by errors of a request of which no byte was written.
var errNotWritten = errors.New("nothing was sent")

// newPipe starts a pipe on an open connection, which is the pipe's from here on.
func newPipe(nc net.Conn, newest Versions) *pipe {
	p := &pipe{nc: nc, newest: newest, format: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))}
	go p.read()
	return p
}

// write sends a request, unless ctx has ended. Callers take turns. After any other error than
// errNotWritten, the request may have arrived.
func (p *pipe) write(ctx context.Context, req kmsg.Request) (*flight, error) {
	return p.launch(ctx, newFlight(req))
}

// launch is write for a flight that others may await already. An error ends the flight, too.
func (p *pipe) launch(ctx context.Context, f *flight) (*flight, error) {
	req := f.req
	f.req = nil
	tooOld := p.newest.fit(req)
	f.resp.SetVersion(req.GetVersion())
	p.mu.Lock()
	if err := errors.Join(p.over, ctx.Err(), tooOld); err != nil {
		p.mu.Unlock()
		f.end(err)
		return nil, fmt.Errorf("%w: %w", errNotWritten, err)
	}
	f.id = p.next
	p.next++
	if produce, ok := req.(*kmsg.ProduceRequest); !ok || produce.Acks != 0 { // else nobody answers
		p.waiting = append(p.waiting, f)
	}
	p.mu.Unlock()
	p.out = p.format.AppendRequest(p.out[:0], req, f.id)
	n := 0
	until, _ := ctx.Deadline()
	err := p.nc.SetWriteDeadline(until)
	if err == nil {
		n, err = p.nc.Write(p.out)
	}
	if err == nil {
		return f, nil
	}
	p.close(err)
	if n == 0 {
		return nil, fmt.Errorf("%w: %w", errNotWritten, err)
	}
	return nil, err
}

// await waits for the answer to a request, until late at most. Without an answer it closes the
// pipe, as a real client does that gives up.
func (p *pipe) await(ctx context.Context, f *flight, late <-chan time.Time) (kmsg.Response, error) {
	why := context.DeadlineExceeded
	select {
	case <-f.done:
		return f.resp, f.err
	case <-ctx.Done():
		why = ctx.Err()
	case <-late:
	}
	p.close(fmt.Errorf("the connection was closed because a request got no response: %w", why))
	return nil, fmt.Errorf("no response: %w", why)
}

// close ends the connection. Requests without an answer get none.
func (p *pipe) close(why error) {
	p.mu.Lock()
	lost := p.waiting
	p.waiting = nil
	if p.over == nil {
		p.over = why
	}
	p.mu.Unlock()
	_ = p.nc.Close()
	for _, f := range lost {
		f.end(why)
	}
}

// alive says whether something can be written. On a nil pipe nothing can.
func (p *pipe) alive() bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.over == nil
}

// busy reports whether a request is in flight.
func (p *pipe) busy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waiting) > 0
}

// read hands out the answers until the connection ends.
func (p *pipe) read() {
	r := bufio.NewReader(p.nc)
	var head [8]byte // length, correlation id
	var body []byte
	for {
		f, size, err := p.readHeader(r, &head)
		if err == nil {
			body = slices.Grow(body[:0], size)[:size]
			if _, err = io.ReadFull(r, body); err == nil {
				err = decodeResponse(f.resp, body)
			}
		}
		if p.newest != nil && cap(body) > maxIdleBytes {
			body = nil
		}
		if err != nil {
			err = fmt.Errorf("the connection was lost: %w", err)
			p.close(err)
		}
		if f != nil {
			f.end(err)
		}
		if err != nil {
			return
		}
	}
}

// decodeResponse decodes the bytes after the correlation id. In flexible versions, they start with
// the number of tagged fields in the header.
func decodeResponse(resp kmsg.Response, body []byte) error {
	if !resp.IsFlexible() || resp.Key() == kmsg.ApiVersions.Int16() { // its header is never flexible
		return resp.ReadFrom(body)
	}
	if len(body) == 0 || body[0] != 0 {
		return errors.New("invalid tagged fields in the response header")
	}
	return resp.ReadFrom(body[1:])
}

// readHeader reads the fixed header of a response, which must be to the first request that waits.
// It returns that request, and the size of the answer's body.
func (p *pipe) readHeader(r io.Reader, head *[8]byte) (f *flight, size int, err error) {
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, 0, err
	}
	size, id := int(int32(binary.BigEndian.Uint32(head[:])))-4, int32(binary.BigEndian.Uint32(head[4:]))
	if size < 0 || size > maxAnswerBytes {
		return nil, 0, fmt.Errorf("invalid response of %d bytes", size)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiting) == 0 || p.waiting[0].id != id {
		return nil, 0, fmt.Errorf("out-of-order response to request %d", id)
	}
	f = p.waiting[0]
	p.waiting = slices.Delete(p.waiting, 0, 1)
	return f, size, nil
}
