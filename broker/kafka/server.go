package kafka

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/records"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/wall"
)

// ErrServerClosed is returned by Serve when it is called after Close.
var ErrServerClosed = errors.New("the server is closed")

// Config sets the limits of a Server. All fields except Rand have usable defaults.
type Config struct {
	MaxConnections int // connections at a time, more are closed at once; default 10,000
	// MaxRequestBytes is the size of the largest Produce request; default 100 MiB, as in Kafka.
	// Others have at most 1 MiB. All requests that are being read take at most twice as much
	// memory, besides 64 KiB for each connection.
	MaxRequestBytes int
	MaxFetchBytes   int           // batches of a Fetch response after the first one; default 16 MiB
	MaxPartitions   int           // of one topic; default 4096
	MaxInFlight     int           // Produce requests of one connection that wait at a time; default 256
	IdleTimeout     time.Duration // closes a connection that has sent no request for so long; default 10 min
	IOTimeout       time.Duration // to read the next MiB of a request, or to send a response; default 30 s
	// MaxAhead is how far ahead of the clock the timestamp of a record may be
	// (message.timestamp.after.max.ms); default 1 h.
	MaxAhead time.Duration
	// AutoCreateTopics creates unknown topics in a Metadata request, if the client allows it
	// (auto.create.topics.enable).
	AutoCreateTopics bool
	// Rand draws the producer ids. The server owns it. It must be set.
	Rand *rand.Rand
	// Records checks and opens record batches. The backend may use it, too. nil: one with default
	// limits.
	Records *records.Inspector
	// BrokerConfigs and TopicConfigs are added to the answers of DescribeConfigs.
	BrokerConfigs map[string]string
	TopicConfigs  map[string]string
	// Observer is told what the server answers to clients. It may be nil.
	Observer Observer
	// Groups keeps consumer groups. nil: they are refused.
	Groups Coordinator
	// Transactions coordinates transactions. nil: they are rejected.
	Transactions Transactions
	// Clock is the reference for MaxAhead. nil: the machine's.
	Clock wall.Clock
}

// Observer is told what a Server answers. Its methods must not block. They are called from several
// goroutines.
type Observer interface {
	// Acknowledged is called before the answer to a producer that asked for acks=all, for every
	// acknowledged batch. A request names a topic either by name or by id. alone: the answer says that
	// the leader did without its followers.
	Acknowledged(topic string, id uuid.UUID, partition int32, baseOffset int64, alone bool)
	// Served is called before a consumer gets batches. It must not keep them.
	Served(topic string, id uuid.UUID, partition int32, batches []byte)
}

// The default values of Config.
const (
	DefaultMaxConnections  = 10000
	DefaultMaxRequestBytes = 100 << 20
	DefaultMaxFetchBytes   = 16 << 20
	DefaultMaxPartitions   = 4096
	DefaultMaxInFlight     = 256
	DefaultIdleTimeout     = 10 * time.Minute
	DefaultIOTimeout       = 30 * time.Second
	DefaultMaxAhead        = time.Hour
)

func (c Config) withDefaults() Config {
	c.MaxConnections = orDefault(c.MaxConnections, DefaultMaxConnections)
	c.MaxRequestBytes = orDefault(c.MaxRequestBytes, DefaultMaxRequestBytes)
	if c.Records == nil {
		c.Records = records.NewInspector(records.Limits{})
	}
	c.MaxFetchBytes = orDefault(c.MaxFetchBytes, DefaultMaxFetchBytes)
	c.MaxPartitions = orDefault(c.MaxPartitions, DefaultMaxPartitions)
	c.MaxInFlight = orDefault(c.MaxInFlight, DefaultMaxInFlight)
	c.IdleTimeout = orDefault(c.IdleTimeout, DefaultIdleTimeout)
	c.IOTimeout = orDefault(c.IOTimeout, DefaultIOTimeout)
	c.MaxAhead = orDefault(c.MaxAhead, DefaultMaxAhead)
	return c
}

func orDefault[T int | time.Duration](v, def T) T {
	if v <= 0 {
		return def
	}
	return v
}

// Stats counts what a Server has done.
type Stats struct {
	Connections int64 // open now
	Refused     int64 // connections closed because MaxConnections were open
	Requests    int64 // requests started
	Malformed   int64 // connections closed because of malformed requests
	BytesIn     int64 // of requests, lengths included
	BytesOut    int64 // of responses, lengths included
}

type counters struct {
	refused, requests, malformed, bytesIn, bytesOut atomic.Int64
}

// Server serves the Kafka protocol on any number of listeners. Any number of goroutines may call
// its methods.
type Server struct {
	cfg     Config
	backend Backend
	placer  replication.Placer // the backend, if it is one; or nil
	apis    []api
	log     *slog.Logger
	count   counters
	// complaints are the lines of the log that clients cause.
	complaints *complaints
	memory     *memories // of requests that are being read
	buffers    buffers
	bodies     bodies
	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	wg         sync.WaitGroup // every goroutine that serves a connection, and every Serve

	randMu sync.Mutex // guards cfg.Rand

	mu        sync.Mutex // guards what follows; never held across a wait
	closed    bool
	listeners map[net.Listener]struct{}
	conns     map[*conn]struct{}
}

// NewServer returns a server without a listener. It panics if cfg.Rand is nil, because there is no
// default source of randomness.
func NewServer(cfg Config, backend Backend, logger *slog.Logger) *Server {
	if cfg.Rand == nil {
		panic("kafka: NewServer without Config.Rand")
	}
	ctx, cancel := context.WithCancel(context.Background())
	placer, _ := backend.(replication.Placer)
	cfg = cfg.withDefaults()
	return &Server{
		cfg: cfg, memory: newMemories(cfg.MaxRequestBytes), backend: backend, placer: placer, log: logger, complaints: newComplaints(logger), ctx: ctx, cancel: cancel,
		listeners: map[net.Listener]struct{}{}, conns: map[*conn]struct{}{},
		apis: apis(placer != nil, cfg.Groups != nil, cfg.Transactions != nil),
	}
}

// Stats returns the present counters.
func (s *Server) Stats() Stats {
	s.mu.Lock()
	open := len(s.conns)
	s.mu.Unlock()
	return Stats{
		Connections: int64(open),
		Refused:     s.count.refused.Load(),
		Requests:    s.count.requests.Load(),
		Malformed:   s.count.malformed.Load(),
		BytesIn:     s.count.bytesIn.Load(),
		BytesOut:    s.count.bytesOut.Load(),
	}
}

// Serve accepts connections until Close, and then returns nil. It always closes the listener. An
// error means that the listener has failed for good. Open connections then go on.
func (s *Server) Serve(l net.Listener) error {
	defer l.Close()
	if !s.addListener(l) {
		return ErrServerClosed
	}
	defer s.removeListener(l)
	pause := time.Duration(0)
	for {
		nc, err := l.Accept()
		switch {
		case err == nil:
			pause = 0
			s.accept(nc)
		case s.ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("the listener at %s was closed: %w", l.Addr(), err)
		default: // temporary: no file descriptor left, or a connection was reset before it was accepted
			pause = min(max(2*pause, 5*time.Millisecond), time.Second)
			s.log.Warn("accept failed, trying again", "listener", l.Addr().String(), "err", err, "pause", pause)
			if task.Sleep(s.ctx, pause) != nil {
				return nil
			}
		}
	}
}

func (s *Server) addListener(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.wg.Add(1)
	s.listeners[l] = struct{}{}
	return true
}

func (s *Server) removeListener(l net.Listener) {
	s.mu.Lock()
	delete(s.listeners, l)
	s.mu.Unlock()
	s.wg.Done()
}

// accept starts serving a connection, or closes it when there are too many.
func (s *Server) accept(nc net.Conn) {
	c := newConn(s, nc)
	s.mu.Lock()
	full := len(s.conns) >= s.cfg.MaxConnections
	if s.closed || full {
		s.mu.Unlock()
		c.close()
		if full {
			s.count.refused.Add(1)
			s.complaints.complain(slog.LevelWarn, nc.RemoteAddr(), "connection refused: too many are open", "max", s.cfg.MaxConnections)
		}
		return
	}
	s.wg.Add(1)
	s.conns[c] = struct{}{}
	s.mu.Unlock()
	go func() {
		defer s.wg.Done()
		c.serve()
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
	}()
}

// Close closes all listeners and connections, and returns when every goroutine of the server has
// ended. Requests that still wait for an acknowledgement get no answer. It may be called again.
func (s *Server) Close() error {
	s.cancel()
	s.mu.Lock()
	s.closed = true
	listeners := make([]net.Listener, 0, len(s.listeners))
	for l := range s.listeners {
		listeners = append(listeners, l)
	}
	conns := make([]*conn, 0, len(s.conns))
	for c := range s.conns {
		conns = append(conns, c)
	}
	s.mu.Unlock()
	var errs []error
	for _, l := range listeners {
		if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, fmt.Errorf("close the listener at %s: %w", l.Addr(), err))
		}
	}
	for _, c := range conns {
		c.close()
	}
	s.wg.Wait()
	s.complaints.close()
	return errors.Join(errs...)
}
