package docker

import (
	"net"
	"os"
	"sync"
	"time"
)

// shapedConn is a client's connection to a node. It delays or blocks data according to the network
// faults on the link between the two. Data that arrives together is delayed only once, however many
// reads consume it.
type shapedConn struct {
	net.Conn
	shaper    *clientShaper
	link      link
	closed    chan struct{}
	closeOnce sync.Once

	readDeadline, writeDeadline *deadline
	readLock                    chan struct{} // a semaphore that guards the next three fields
	buffer                      []byte
	unread                      []byte // the part of buffer that Read has not returned yet
	incoming                    inFlightMessage
	writeLock                   chan struct{} // a semaphore that serializes writes
}

var _ net.Conn = (*shapedConn)(nil)

func newShapedConn(inner net.Conn, s *clientShaper, lnk link) *shapedConn {
	return &shapedConn{
		Conn: inner, shaper: s, link: lnk, closed: make(chan struct{}),
		readDeadline: newDeadline(), writeDeadline: newDeadline(),
		readLock: make(chan struct{}, 1), buffer: make([]byte, 64<<10), writeLock: make(chan struct{}, 1),
	}
}

// Read implements net.Conn.
func (c *shapedConn) Read(p []byte) (int, error) {
	c.readLock <- struct{}{}
	defer func() { <-c.readLock }()
	if len(c.unread) == 0 {
		n, err := c.Conn.Read(c.buffer)
		if n == 0 {
			return 0, err
		}
		c.unread, c.incoming = c.buffer[:n], inFlightMessage{} // any error recurs on the next read
	}
	if err := c.awaitDelivery(false, &c.incoming, c.readDeadline); err != nil {
		return 0, err
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// Write implements net.Conn.
func (c *shapedConn) Write(p []byte) (int, error) {
	c.writeLock <- struct{}{}
	defer func() { <-c.writeLock }()
	var outgoing inFlightMessage
	if err := c.awaitDelivery(true, &outgoing, c.writeDeadline); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

func (c *shapedConn) awaitDelivery(toNode bool, msg *inFlightMessage, d *deadline) error {
	return c.shaper.awaitDelivery(c.link, toNode, msg, waitAbort{
		closed: c.closed, expired: d.done(), expiredErr: os.ErrDeadlineExceeded,
	})
}

// Close implements net.Conn. Data that a network partition still holds back is lost.
func (c *shapedConn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// SetDeadline implements net.Conn.
func (c *shapedConn) SetDeadline(t time.Time) error {
	c.readDeadline.set(t)
	c.writeDeadline.set(t)
	return c.Conn.SetDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *shapedConn) SetReadDeadline(t time.Time) error {
	c.readDeadline.set(t)
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (c *shapedConn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline.set(t)
	return c.Conn.SetWriteDeadline(t)
}

// deadline is an I/O deadline that can be changed while a goroutine waits for it, as in net.Pipe.
type deadline struct {
	mu      sync.Mutex // guards the fields below
	timer   *time.Timer
	expired chan struct{} // closed at the deadline
}

func newDeadline() *deadline { return &deadline{expired: make(chan struct{})} }

// set moves the deadline; the zero time means none.
func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil && !d.timer.Stop() {
		<-d.expired // the timer's function is running, or has run
	}
	d.timer = nil
	select {
	case <-d.expired:
		d.expired = make(chan struct{})
	default:
	}
	if t.IsZero() {
		return
	}
	expired := d.expired
	if remaining := time.Until(t); remaining > 0 {
		d.timer = time.AfterFunc(remaining, func() { close(expired) })
		return
	}
	close(expired)
}

// done returns a channel that is closed at the deadline.
func (d *deadline) done() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.expired
}
