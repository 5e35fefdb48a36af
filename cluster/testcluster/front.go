package testcluster

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/kafkaproxy"
)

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

func (f *front) dial(ctx context.Context) (net.Conn, error) {
	return f.cluster.sim.Dial(ctx, clients, f.node)
}

// relay connects a client to the broker until one of them disconnects.
func (f *front) relay(client net.Conn) {
	c := f.cluster
	broker, err := f.dial(c.ctx)
	if err != nil {
		_ = client.Close() // nothing was written
		return
	}
	if c.tls != nil {
		client = abruptTLS{tls.Server(client, c.tls)}
	}
	defer c.ledger.trackConnection(client)()
	s := session{front: f, client: client, sasl: saslSession{users: c.cfg.Listener.Users, lifetime: c.sessionLifetime}}
	c.proxy.Relay(c.ctx, kafkaproxy.Link{Client: client, Broker: broker, Handle: s.handle})
}

// abruptTLS closes without a TLS alert, as a crashed broker does.
type abruptTLS struct{ *tls.Conn }

// Close implements net.Conn.
func (c abruptTLS) Close() error { return c.NetConn().Close() }

// ListFencedBrokers sets whether Metadata responses still list a broker that is down. To clients, that
// is a broker which has lost its leaderships and is unreachable, but is still registered.
func (c *Cluster) ListFencedBrokers(list bool) { c.listFenced.Store(list) }

func (c *Cluster) addFencedBrokers(r *kmsg.MetadataResponse) {
	for i, f := range c.fronts {
		id := int32(i + 1)
		if !slices.ContainsFunc(r.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id }) {
			r.Brokers = append(r.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: string(f.node)})
		}
	}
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
		if c.listFenced.Load() {
			c.addFencedBrokers(r)
		}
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
