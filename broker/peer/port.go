package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/assay-project/assay/broker/internal/task"
)

const (
	// IdleTimeout closes an accepted connection that was silent for so long.
	IdleTimeout = 10 * time.Second
	// SendTimeout ends a send that made no progress for so long.
	SendTimeout = 3 * time.Second
	// refusalTimeout is how long a refused end has to read why.
	refusalTimeout = time.Second
)

// Config configures a Port.
type Config struct {
	Cluster string
	Node    int32  // this node
	Disk    string // name of this node's disk; see Hello
	Most    int    // largest number of accepted connections at a time, plus one per guest and node
	Dial    DialFunc
	// Nodes has the configured nodes, this one too. It may be nil if callers know all addresses.
	Nodes  map[int32]Contact
	Runs   *Runs // notices older copies of disks; nil: nobody does
	Logger *slog.Logger
	// Serve serves an accepted connection until it ends or breaks the protocol. Each connection has
	// a goroutine of its own for it.
	Serve  func(c *Conn) error
	Guests []*Guest
}

// Port manages all of a node's connections with others, in both directions. New makes it.
type Port struct {
	cfg    Config
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	contacts   contacts
	complaints complaints

	mu      sync.Mutex // guards what follows; held for in-memory work only
	conns   map[*Conn]struct{}
	closing bool
}

// New returns a port that does not accept connections yet.
func New(cfg Config) *Port {
	p := &Port{cfg: cfg, contacts: newContacts(&cfg), conns: make(map[*Conn]struct{})}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	for _, g := range cfg.Guests {
		g.port = p
	}
	return p
}

// errClosed is returned for requests to a closed port.
var errClosed = errors.New("the node is stopping")

// Listen starts to accept connections. The port owns the listener.
func (p *Port) Listen(l net.Listener) {
	p.wg.Go(func() {
		defer context.AfterFunc(p.ctx, func() { _ = l.Close() })()
		p.accept(l)
	})
	for node := range p.cfg.Nodes {
		if p.cfg.Runs != nil && node != p.cfg.Node {
			p.wg.Go(func() { p.announce(node) })
		}
	}
}

func (p *Port) accept(l net.Listener) {
	slots := make(chan struct{}, p.cfg.Most+len(p.cfg.Guests)*len(p.cfg.Nodes))
	const least, most = 5 * time.Millisecond, time.Second
	for pause := least; ; {
		raw, err := l.Accept()
		switch {
		case p.ctx.Err() != nil:
			if err == nil {
				_ = raw.Close()
			}
			return
		case err != nil:
			p.cfg.Logger.Warn("peer listener: accept failed", "err", err)
			_ = task.Sleep(p.ctx, pause)
			pause = min(2*pause, most)
			continue
		}
		pause = least
		select {
		case slots <- struct{}{}:
		default:
			p.cfg.Logger.Warn("peer connection closed: too many are open", "from", raw.RemoteAddr().String(), "most", p.cfg.Most)
			_ = raw.Close()
			continue
		}
		c := newConn(raw)
		if !p.keep(c) {
			return
		}
		p.wg.Go(func() {
			defer func() { <-slots }()
			defer p.Drop(c)
			if err := p.serve(c); p.ctx.Err() == nil && errors.Is(err, ErrProtocol) && p.complaints.due(raw.RemoteAddr(), err) {
				p.cfg.Logger.Warn("peer connection closed", "from", raw.RemoteAddr().String(), "err", err)
			}
		})
	}
}

func (p *Port) serve(c *Conn) error {
	c.Patience(IdleTimeout, SendTimeout)
	_, body, err := readMessage(c.in, nil, Only(typeHello, maxHelloBytes))
	if err != nil {
		return p.misfit(c, err)
	}
	if err := DecodeJSON(body, &c.Hello); err != nil {
		return err
	}
	if why := p.refuses(c.Hello); why != "" {
		if p.cfg.Runs.older() {
			p.isolate(c)
		}
		return p.refuse(c, why)
	}
	if c.Cluster != "" {
		p.contacts.note(c.From, c.FromDisk, c.At)
	}
	if c.Guest {
		return p.serveGuest(c)
	}
	return p.cfg.Serve(c)
}

// refuses returns why a connection is not for this node, "" when it is.
func (p *Port) refuses(h Hello) string {
	switch {
	case h.Cluster != "" && h.Cluster != p.cfg.Cluster:
		return fmt.Sprintf("node %d belongs to cluster %q (want %q)", p.cfg.Node, p.cfg.Cluster, h.Cluster)
	case h.To != 0 && h.To != p.cfg.Node:
		return fmt.Sprintf("this is node %d (want %d); correct the address in the list of nodes", p.cfg.Node, h.To)
	case h.ToDisk != "" && h.ToDisk != p.cfg.Disk:
		return fmt.Sprintf("node %d has the disk %s (want %s); it was emptied or replaced", p.cfg.Node, p.cfg.Disk, h.ToDisk)
	}
	why, news := p.cfg.Runs.refuses(h)
	if news {
		p.wg.Go(func() {
			if err := p.cfg.Runs.save(); err != nil {
				p.cfg.Logger.Warn("cannot record another node's latest incarnation", "node", h.From, "err", err)
			}
		})
	}
	return why
}

// refuse sends the reason, and waits until it is read. Closing at once could drop it, since a
// request may be on its way.
func (p *Port) refuse(c *Conn, why string) error {
	p.cfg.Logger.Debug("peer refused", "from", c.From, "why", why)
	if err := c.Send(typeRefusal, []byte(why)); err != nil {
		return err
	}
	if err := c.net.SetReadDeadline(time.Now().Add(refusalTimeout)); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, io.LimitReader(c.net.Conn, MaxJSON))
	return err
}

// Dial opens a connection to another node. Close ends it, too. Give it back with Drop. addr is used
// if the configuration does not name the node. It may be empty.
func (p *Port) Dial(ctx context.Context, node int32, addr string) (*Conn, error) {
	return p.DialDisk(ctx, node, "", addr)
}

// DialDisk is like Dial, but fails if the node has another disk.
func (p *Port) DialDisk(ctx context.Context, node int32, disk, addr string) (*Conn, error) {
	c, err := p.open(ctx, Hello{To: node, ToDisk: disk}, addr)
	if err != nil {
		return nil, err
	}
	if !p.keep(c) {
		return nil, errClosed
	}
	return c, nil
}

// Call sends a request to another node, like Remote.Call. It finds the node like Dial. If another
// node has answered, and refused, the error matches ErrUnsent, too.
func (p *Port) Call(ctx context.Context, node int32, addr string, request, response any) error {
	err := call(ctx, func(ctx context.Context) (*Conn, error) { return p.open(ctx, Hello{To: node}, addr) }, request, response)
	if errors.Is(err, ErrRefused) {
		return fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	return err
}

// keep notes an open connection, so that Close ends it. It is false after Close, and c is closed
// then.
func (p *Port) keep(c *Conn) bool {
	p.mu.Lock()
	closing := p.closing
	if !closing {
		p.conns[c] = struct{}{}
	}
	p.mu.Unlock()
	if closing {
		_ = c.Close()
	}
	return !closing
}

// Drop closes a connection.
func (p *Port) Drop(c *Conn) {
	p.mu.Lock()
	delete(p.conns, c)
	p.mu.Unlock()
	_ = c.Close()
}

// Close ends every connection, and waits until none is served any more.
func (p *Port) Close() {
	p.cancel()
	p.mu.Lock()
	p.closing = true
	conns := p.conns
	p.conns = make(map[*Conn]struct{})
	p.mu.Unlock()
	for c := range conns {
		_ = c.Close()
	}
	p.wg.Wait()
}
