package testcluster

import (
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
)

// mostInFlight is how many requests of a connection may await their answers.
const mostInFlight = 256

// front listens for the clients of one broker, while that runs.
type front struct {
	cluster *Cluster
	node    harness.NodeID
	address string // advertised to clients
	bound   string // listened on
	local   string // dialed by this process
	// pin is a connection to the front's port. While the broker is down and nobody listens, it keeps
	// the kernel from giving the port to somebody else.
	pin [2]net.Conn

	mu       sync.Mutex
	listener net.Listener // nil: the broker is down
}

func (f *front) listen() error {
	l, err := f.open()
	if err == nil {
		f.serve(l)
	}
	return err
}

func (f *front) serve(l net.Listener) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.listener = l
	f.cluster.relays.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			f.cluster.relays.Go(func() { f.relay(client) })
		}
	})
}

// refuse refuses new connections. The others end as the broker's do.
func (f *front) refuse() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.listener != nil {
		_ = f.listener.Close() // it holds no data
	}
	f.listener = nil
}

func (f *front) close() {
	f.refuse()
	for _, conn := range f.pin {
		if conn != nil {
			_ = conn.Close() // it holds no data
		}
	}
}

// exchange is a call that awaits its answer.
type exchange struct {
	call
	chosen *Answer // nil: the broker's answer goes to the client at once
	own    bool    // the broker has not got the call
	sasl   []byte  // the response to a SASL request
	last   bool    // authentication failed: close the connection after the response
	// settle tells the ledger of the answer, nil if none came, and whether the client gets it.
	settle func(resp kmsg.Response, reached bool)

	isFranzGo bool // see autoCreator
}

// relay passes the calls of a client to the broker, and the answers back, until one of them ends.
func (f *front) relay(raw net.Conn) {
	ctx, hangUp := context.WithCancel(f.cluster.ctx)
	defer hangUp()
	context.AfterFunc(ctx, func() { _ = raw.Close() }) // both ends learn of it by themselves
	client := raw
	if f.cluster.tls != nil {
		client = tls.Server(raw, f.cluster.tls)
	}
	broker, err := f.cluster.sim.Dial(ctx, clients, f.node)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = broker.Close() })
	open, answers := make(chan exchange, mostInFlight), make(chan []byte)
	f.cluster.relays.Go(func() {
		defer close(open)
		defer hangUp()
		f.calls(client, broker, open)
	})
	f.cluster.relays.Go(func() {
		defer close(answers)
		for {
			frame, err := readFrame(broker)
			if err != nil {
				return
			}
			select {
			case answers <- frame:
			case <-ctx.Done():
			}
		}
	})
	f.replies(ctx, client, open, answers)
	hangUp()
	for e := range open {
		e.settle(nil, false)
	}
}

// calls reads the calls of a client, and puts those that have an answer into open.
func (f *front) calls(client, broker net.Conn, open chan<- exchange) {
	isFranzGo := false
	session := saslSession{users: f.cluster.cfg.Listener.Users, lifetime: f.cluster.sessionLifetime}
	for {
		frame, err := readFrame(client)
		if err != nil || !session.allows(frame) {
			return
		}
		e := exchange{call: decodeCall(frame)}
		isFranzGo = isFranzGo || e.fromFranzGo()
		if e.isFranzGo = isFranzGo; isFranzGo {
			f.createRetried(e.req)
		}
		e.settle = f.cluster.ledger.asked(f.node, client, e.req)
		if e.unanswered() {
			e.settle(nil, false)
		} else {
			e.chosen = f.cluster.answers.take(e.req, f.cluster.ledger)
			if e.chosen != nil && e.chosen.Code != 0 {
				frame = e.reject(frame)
			} else {
				e.sasl, e.last = session.respond(e.call, frame)
			}
			e.own = frame == nil || e.sasl != nil
			open <- e
		}
		if e.own {
			continue
		}
		if _, err := broker.Write(frame); err != nil {
			return
		}
	}
}

// replies answers the open calls in their order. It ends when the broker closes the connection,
// also an idle one.
func (f *front) replies(ctx context.Context, client net.Conn, open <-chan exchange, answers <-chan []byte) {
	for {
		var e exchange
		var frame []byte
		var ok bool
		select {
		case e, ok = <-open:
			if ok && !e.own {
				frame = <-answers
			}
		case frame, ok = <-answers: // its call is open already, behind those that the front answers
			for ok {
				if e, ok = <-open; !e.own {
					break
				}
				ok = f.reply(ctx, client, e, nil)
			}
		}
		if !ok || !f.reply(ctx, client, e, frame) {
			return
		}
	}
}

// reply gives a client its answer, and reports whether the connection goes on. frame is the
// broker's answer, or nil.
func (f *front) reply(ctx context.Context, client net.Conn, e exchange, frame []byte) bool {
	var resp kmsg.Response
	switch {
	case e.sasl != nil:
		frame = e.sasl
	case e.own:
		resp = refusal(e.req, e.chosen.Code)
	case frame == nil, ctx.Err() != nil: // after a hang-up, the frame may be that of a later call
		e.settle(nil, false)
		return false
	default:
		resp = decodeAnswer(e.req, frame)
		f.cluster.autoCreator.observe(resp, e.isFranzGo)
	}
	changed := e.own && e.sasl == nil || f.cluster.advertise(resp)
	if chosen := e.chosen; chosen != nil {
		if chosen.Code != 0 && !e.own && resp != nil {
			e.addError(resp)
			changed = true
		}
		select {
		case <-time.After(chosen.Delay):
		case <-ctx.Done():
		}
		if chosen.Drop || ctx.Err() != nil {
			e.settle(resp, false)
			return false
		}
	}
	if changed {
		frame = encodeAnswer(e.id, resp)
	}
	e.settle(resp, true) // before the client can act on it
	_, err := client.Write(frame)
	return err == nil && !e.last
}

// advertise puts the addresses of the fronts in the place of the brokers' own, and adds the APIs
// that the fronts implement. It reports whether it changed the response.
func (c *Cluster) advertise(resp kmsg.Response) (changed bool) {
	put := func(host *string, port *int32) {
		if f := c.front(harness.NodeID(*host)); f != nil {
			name, number, _ := net.SplitHostPort(f.address) // a listener gave it
			n, _ := strconv.ParseInt(number, 10, 32)
			*host, *port, changed = name, int32(n), true
		}
	}
	switch r := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		return c.offerSASL(r)
	case *kmsg.MetadataResponse:
		for i := range r.Brokers {
			put(&r.Brokers[i].Host, &r.Brokers[i].Port)
		}
	case *kmsg.DescribeClusterResponse:
		for i := range r.Brokers {
			put(&r.Brokers[i].Host, &r.Brokers[i].Port)
		}
	case *kmsg.ProduceResponse:
		for i := range r.Brokers {
			put(&r.Brokers[i].Host, &r.Brokers[i].Port)
		}
	case *kmsg.FetchResponse:
		for i := range r.Brokers {
			put(&r.Brokers[i].Host, &r.Brokers[i].Port)
		}
	case *kmsg.FindCoordinatorResponse:
		put(&r.Host, &r.Port)
		for i := range r.Coordinators {
			put(&r.Coordinators[i].Host, &r.Coordinators[i].Port)
		}
	}
	return changed
}
