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
	"github.com/assay-project/assay/broker/internal/wall"
	"github.com/assay-project/assay/broker/records"
	"github.com/assay-project/assay/broker/replication"
)

// ErrServerClosed is returned by Serve when it is called after Close.
var ErrServerClosed = errors.New("the server is closed")

// Config sets the limits of a Server. All fields except Rand have usable defaults.
type Config struct {
	MaxConnections int // limit on open connections; further ones are closed immediately; default 10,000
	// MaxRequestBytes is the size limit of a Produce request; default 100 MiB, as in Kafka. Other
	// requests are limited to 1 MiB. Together, the requests being read use at most twice
	// MaxRequestBytes of memory, plus 64 KiB per connection.
	MaxRequestBytes int
	MaxFetchBytes   int           // batch bytes per Fetch response; the first batch may exceed it; default 16 MiB
	MaxPartitions   int           // partitions per topic; default 4096
	MaxInFlight     int           // pipelined Produce requests per connection; default 256
	IdleTimeout     time.Duration // a connection that is idle this long is closed; default 10 min
	IOTimeout       time.Duration // time to read the next MiB of a request, or to send a response; default 30 s
	// MaxAhead is how far ahead of the clock the timestamp of a record may be
	// (message.timestamp.after.max.ms); default 1 h.
	MaxAhead time.Duration
	// AutoCreateTopics creates unknown topics in a Metadata request, if the client allows it
	// (auto.create.topics.enable).
	AutoCreateTopics bool
	// Rand generates producer ids. It is required, and the server takes ownership of it.
	Rand *rand.Rand
	// Records validates and decompresses record batches. It may be shared with the backend. If it
	// is nil, default limits apply.
	Records *records.Inspector
	// BrokerConfigs and TopicConfigs are added to DescribeConfigs responses.
	BrokerConfigs map[string]string
	TopicConfigs  map[string]string
	// Observer is notified of acknowledged and fetched batches. It may be nil.
	Observer Observer
	// Groups is the group coordinator. If it is nil, consumer group requests are rejected.
	Groups Coordinator
	// Transactions is the transaction coordinator. If it is nil, transactions are rejected.
	Transactions Transactions
	// Clock provides the time for timestamp validation and log append times. If it is nil, the
	// system clock is used.
	Clock wall.Clock
}

// Observer is notified of the batches that a Server acknowledges and serves. Its methods are called
// concurrently, and must not block.
type Observer interface {
	// Acknowledged is called for every batch acknowledged with acks=all, before the response is
	// sent. Either topic or id is set, depending on the request. alone means that the response
	// reports a degraded acknowledgement, for which the leader did not wait for its followers.
	Acknowledged(topic string, id uuid.UUID, partition int32, baseOffset int64, alone bool)
	// Served is called before batches are sent to a consumer. It must not retain them.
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

// Stats is a snapshot of a Server's counters.
type Stats struct {
	Connections int64 // currently open connections
	Refused     int64 // connections closed because MaxConnections were open
	Requests    int64 // requests started
	Malformed   int64 // connections closed because of malformed requests
	BytesIn     int64 // request bytes, including length prefixes
	BytesOut    int64 // response bytes, including length prefixes
}

type counters struct {
	refused, requests, malformed, bytesIn, bytesOut atomic.Int64
}

// Server serves the Kafka protocol on any number of listeners. It is safe for concurrent use.
type Server struct {
	cfg      Config
	backend  Backend
	placer   replication.Placer // nil unless the backend implements Placer
	apis     []api
	log      *slog.Logger
	counters counters
	// limitedLog rate-limits the log lines that clients trigger.
	limitedLog *logLimiter
	memory     *memoryLimiter // limits the memory of requests being read
	buffers    bufferPool
	bodies     bodyPools
	ctx        context.Context // canceled by Close
	cancel     context.CancelFunc
	wg         sync.WaitGroup // tracks connection goroutines and Serve calls

	randMu sync.Mutex // guards cfg.Rand

	mu        sync.Mutex // guards the fields below; never held while blocking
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
		cfg: cfg, memory: newMemoryLimiter(cfg.MaxRequestBytes), backend: backend, placer: placer,
		log: logger, limitedLog: newLogLimiter(logger), ctx: ctx, cancel: cancel,
		listeners: map[net.Listener]struct{}{}, conns: map[*conn]struct{}{},
		apis: supportedAPIs(placer != nil, cfg.Groups != nil, cfg.Transactions != nil),
	}
}

// Stats returns the current counters.
func (s *Server) Stats() Stats {
	s.mu.Lock()
	open := len(s.conns)
	s.mu.Unlock()
	return Stats{
		Connections: int64(open),
		Refused:     s.counters.refused.Load(),
		Requests:    s.counters.requests.Load(),
		Malformed:   s.counters.malformed.Load(),
		BytesIn:     s.counters.bytesIn.Load(),
		BytesOut:    s.counters.bytesOut.Load(),
	}
}

// Serve accepts connections until Close, and then returns nil. It always closes the listener. An
// error means that the listener has failed permanently; open connections are still served.
func (s *Server) Serve(l net.Listener) error {
	defer l.Close()
	if !s.addListener(l) {
		return ErrServerClosed
	}
	defer s.removeListener(l)
	backoff := time.Duration(0)
	for {
		nc, err := l.Accept()
		switch {
		case err == nil:
			backoff = 0
			s.accept(nc)
		case s.ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("the listener at %s was closed: %w", l.Addr(), err)
		default: // temporary: no file descriptor left, or a connection was reset before it was accepted
			backoff = min(max(2*backoff, 5*time.Millisecond), time.Second)
			s.log.Warn("accept failed, trying again", "listener", l.Addr().String(), "err", err, "pause", backoff)
			if task.Sleep(s.ctx, backoff) != nil {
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
			s.counters.refused.Add(1)
			s.limitedLog.log(slog.LevelWarn, nc.RemoteAddr(), "connection refused: too many are open",
				"max", s.cfg.MaxConnections)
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

// Close closes all listeners and connections, and waits for the server's goroutines to exit.
// Requests that still await an acknowledgement get no response. Close is idempotent.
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
	s.limitedLog.close()
	return errors.Join(errs...)
}
