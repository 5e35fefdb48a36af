package kafka

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// relayRoom bounds what a relay reads ahead. With the megabytes that the kernel would give it, a
// producer would not notice that a broker is slow.
const relayRoom = 32 << 10

// relays connect the Java producer to the brokers, which only a dial function reaches. Each broker
// has a listener for it, and advertises its relay on loopback as the address of that.
type relays struct {
	of     map[harness.NodeID]net.Listener
	buffer int                 // bytes: the send buffer that the producer asks for
	way    atomic.Pointer[way] // of new connections
	open   context.Context     // ends with close
	// endSetup ends the connections that were made before the first client, and endAll all.
	endSetup, endAll context.CancelFunc
	all              sync.WaitGroup
}

// way is how connections to brokers are made. They end with ctx.
type way struct {
	ctx  context.Context
	dial target.DialFunc
}

// newRelays starts the relays. They connect as the operator does, until use is called.
func newRelays(brokers []harness.NodeID, at target.Place, buffer int) (*relays, error) {
	r := &relays{of: make(map[harness.NodeID]net.Listener), buffer: buffer}
	first := &way{dial: at.Dial}
	r.open, r.endAll = context.WithCancel(context.Background())
	first.ctx, r.endSetup = context.WithCancel(r.open)
	r.way.Store(first)
	for _, n := range brokers {
		l, err := new(net.ListenConfig).Listen(r.open, "tcp", "127.0.0.1:0")
		if err != nil {
			r.close()
			return nil, err
		}
		r.of[n] = l
		r.all.Go(func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				r.all.Go(func() { r.carry(conn, at.Addr(n, portJava)) })
			}
		})
	}
	return r, nil
}

// use makes new connections with the dial function of a client, so that they suffer its faults.
func (r *relays) use(dial target.DialFunc) {
	r.way.Store(&way{r.open, dial})
	r.endSetup()
}

// carry copies bytes both ways, until one side or the way ends.
func (r *relays) carry(producer net.Conn, address string) {
	defer producer.Close()
	way := r.way.Load()
	broker, err := way.dial(way.ctx, "tcp", address)
	if err != nil {
		return // the producer sees the end of its connection
	}
	end := func() { _, _ = producer.Close(), broker.Close() }
	defer context.AfterFunc(way.ctx, end)()
	if c, ok := producer.(*net.TCPConn); ok {
		_ = c.SetReadBuffer(relayRoom) // it fails only for a connection that has ended
	}
	if c, ok := broker.(interface{ SetWriteBuffer(bytes int) error }); ok {
		_ = c.SetWriteBuffer(r.buffer)
	}
	pump := func(to, from net.Conn) {
		defer end()
		// Without the wrappers, the kernel would splice through a pipe of its own size.
		_, _ = io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, relayRoom/4))
	}
	r.all.Go(func() { pump(producer, broker) })
	pump(broker, producer)
}

func (r *relays) close() {
	r.endAll()
	for _, l := range r.of {
		_ = l.Close() // nothing is lost with it
	}
	r.all.Wait()
}
